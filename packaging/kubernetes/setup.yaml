# Creates the group. Apply it once: if volumes were lost, running it again could start a new, empty deployment.
apiVersion: batch/v1
kind: Job
metadata: {name: torc-setup}
spec:
  template:
    spec:
      restartPolicy: OnFailure
      automountServiceAccountToken: false
      securityContext: {runAsNonRoot: true, runAsUser: 6379, seccompProfile: {type: RuntimeDefault}}
      containers:
      - name: setup
        image: torc
        envFrom: [{secretRef: {name: torc}}]
        securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
        command:
        - sh
        - -c
        - |
          ctl="torc-ctl -s torc-sentinel-0.torc-sentinel:26379 -a $SENTINEL_PASSWORD --server-password $SERVER_PASSWORD --yes"
          until $ctl export | grep -q '^group shop '; do $ctl create shop=torc-server-0.torc-server:6379; sleep 1; done
          until [ "$($ctl export | grep -c '^member shop ')" -ge 3 ]; do
            for i in 1 2; do $ctl add shop torc-server-$i.torc-server:6379; done
            sleep 1
          done
          until $ctl acks shop 1; do sleep 1; done
          until $ctl check; do sleep 1; done
