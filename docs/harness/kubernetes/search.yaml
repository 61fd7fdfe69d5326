# Searches the simulation in eight parts, and then joins their results. It needs a volume that all pods can write.
#
# make images builds the container images quorumlock/chaos and quorumlock/redlock. Push quorumlock/chaos to your registry, and change
# its name below.
#
#     kubectl apply -f search.yaml
#     kubectl logs --follow job/quorumlock-merge
#
# To search with more pods, change completions, parallelism, each /8, and the files of the second job.
#
# With Slurm instead of Kubernetes, start the search like this:
#
#     sbatch --array=0-7 --wrap 'out/chaos search --shard $SLURM_ARRAY_TASK_ID/8 --out out/shard-$SLURM_ARRAY_TASK_ID.json'
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: quorumlock-search
spec:
  accessModes: [ReadWriteMany] # the pods may run on different machines
  resources:
    requests:
      storage: 1Gi
---
apiVersion: batch/v1
kind: Job
metadata:
  name: quorumlock-search
spec:
  completionMode: Indexed
  completions: 8
  parallelism: 8
  backoffLimitPerIndex: 3
  podFailurePolicy:
    rules:
      - action: Ignore # Kubernetes has ended the pod, for example to empty its machine
        onPodConditions:
          - type: DisruptionTarget
      - action: FailIndex # a finding: the same search would find it again
        onExitCodes:
          operator: In
          values: [1, 2]
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: search
          image: quorumlock/chaos
          args:
            - search
            - --shard=$(JOB_COMPLETION_INDEX)/8
            - --schedules=100000
            - --out=/out/shard-$(JOB_COMPLETION_INDEX).json
          resources:
            requests:
              cpu: "2"
              memory: 1Gi
            limits:
              cpu: "2"
              memory: 1Gi
          volumeMounts:
            - name: results
              mountPath: /out
      securityContext:
        fsGroup: 65532 # the user of the image
      volumes:
        - name: results
          persistentVolumeClaim:
            claimName: quorumlock-search
---
apiVersion: batch/v1
kind: Job
metadata:
  name: quorumlock-merge
spec:
  backoffLimit: 3
  podFailurePolicy:
    rules:
      - action: Ignore
        onPodConditions:
          - type: DisruptionTarget
      - action: FailJob
        onExitCodes:
          operator: In
          values: [1, 2]
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: merge
          image: quorumlock/chaos
          args:
            - merge
            - --wait=24h
            - --out=/out/merged.json
            - /out/shard-0.json
            - /out/shard-1.json
            - /out/shard-2.json
            - /out/shard-3.json
            - /out/shard-4.json
            - /out/shard-5.json
            - /out/shard-6.json
            - /out/shard-7.json
          volumeMounts:
            - name: results
              mountPath: /out
      securityContext:
        fsGroup: 65532
      volumes:
        - name: results
          persistentVolumeClaim:
            claimName: quorumlock-search
