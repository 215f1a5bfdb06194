# Three sentinels, which tolerate the loss of one.
apiVersion: v1
kind: Service
metadata: {name: torc-sentinel}
spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {app: torc-sentinel}, ports: [{port: 26379}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: torc-sentinel}
spec:
  serviceName: torc-sentinel
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: torc-sentinel}}
  template:
    metadata: {labels: {app: torc-sentinel}}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: {runAsNonRoot: true, runAsUser: 6379, fsGroup: 6379, seccompProfile: {type: RuntimeDefault}}
      topologySpreadConstraints:
      - {topologyKey: kubernetes.io/hostname, maxSkew: 1, whenUnsatisfiable: DoNotSchedule, nodeTaintsPolicy: Honor,
         labelSelector: {matchLabels: {app: torc-sentinel}}}
      containers:
      - name: sentinel
        image: torc
        envFrom: [{secretRef: {name: torc}}]
        env: [{name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]
        command: [torc-sentinel, --dir, /data, --requirepass, $(SENTINEL_PASSWORD),
                  --sentinel, resolve-hostnames, "yes", --sentinel, announce-hostnames, "yes",
                  --sentinel, announce-ip, $(POD).torc-sentinel,
                  --sentinel, monitor, shop, torc-server-0.torc-server, "6379", "2",
                  --sentinel, auth-pass, shop, $(SERVER_PASSWORD),
                  --metrics-port, "9121", --metrics-bind, "*"]
        ports: [{name: redis, containerPort: 26379}, {name: metrics, containerPort: 9121}]
        livenessProbe: {httpGet: {path: /livez, port: metrics}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 12}
        readinessProbe: {httpGet: {path: /readyz, port: metrics}, periodSeconds: 2, timeoutSeconds: 2}
        resources: {requests: {cpu: 100m, memory: 128Mi}, limits: {memory: 128Mi}}
        securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: torc-sentinel}
spec: {maxUnavailable: 1, selector: {matchLabels: {app: torc-sentinel}}}
