# Runs clients against your own five masters every night while injecting faults into the clients
# and their network.
#
# Run make images to build the container images quorumlock/chaos and quorumlock/redlock. Push
# quorumlock/chaos to your registry and update the image name below.
#
#     kubectl create secret generic quorumlock-masters --from-literal=urls=redis://a,redis://b,redis://c,redis://d,redis://e
#     kubectl apply -f soak.yaml
apiVersion: batch/v1
kind: CronJob
metadata:
  name: quorumlock-soak
spec:
  schedule: "0 3 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      podFailurePolicy:
        rules:
          - action: Ignore # Kubernetes terminated the pod, for example to drain its node
            onPodConditions:
              - type: DisruptionTarget
          - action: FailJob # the test found a problem; an alert on failed jobs will report it
            onExitCodes:
              operator: In
              values: [1, 2]
      template:
        spec:
          restartPolicy: Never
          containers:
            - name: soak
              image: quorumlock/chaos
              args:
                - soak
                - --nodes=$(MASTERS)
                - --yes
                - --minutes=15
                - --keep-client-clocks
              env:
                - name: MASTERS
                  valueFrom:
                    secretKeyRef:
                      name: quorumlock-masters
                      key: urls
