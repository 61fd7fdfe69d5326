# Runs a simulation search in eight shards and merges the results. Requires a volume that all pods
# can write to.
#
# Run make images to build the container images quorumlock/chaos and quorumlock/redlock. Push
# quorumlock/chaos to your registry and update the image name below.
#
#     kubectl apply -f search.yaml
#     kubectl logs --follow job/quorumlock-merge
#
# To use more pods, update completions, parallelism, every /8, and the merge job's file list.
#
# The merge warns about three kinds of input. It merges a shard that reached its own --time. It counts
# the same shard only once, under any name. If shards share schedules, as 0/2 and 0/4 do, it counts
# those schedules twice.
#
# To run the search on Slurm instead of Kubernetes:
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
      - action: Ignore # Kubernetes terminated the pod, for example to drain its node
        onPodConditions:
          - type: DisruptionTarget
      - action: FailIndex # the search found a problem; a retry would only find it again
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
        fsGroup: 65532 # the user that the image runs as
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
