# Applications connect to the Service "torc", as to one Redis.
apiVersion: v1
kind: Service
metadata: {name: torc}
spec: {selector: {app: torc-proxy}, ports: [{port: 6379}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: torc-proxy}
spec:
  replicas: 2
  strategy: {rollingUpdate: {maxUnavailable: 0, maxSurge: 1}}
  selector: {matchLabels: {app: torc-proxy}}
  template:
    metadata: {labels: {app: torc-proxy}}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: {runAsNonRoot: true, runAsUser: 6379, fsGroup: 6379, seccompProfile: {type: RuntimeDefault}}
      topologySpreadConstraints:
      - {topologyKey: kubernetes.io/hostname, maxSkew: 1, whenUnsatisfiable: DoNotSchedule, nodeTaintsPolicy: Honor,
         labelSelector: {matchLabels: {app: torc-proxy}}}
      containers:
      - name: proxy
        image: torc
        workingDir: /data
        envFrom: [{secretRef: {name: torc}}]
        command: [torc-proxy, --port, "6379", --bind, "*", --threads, "2", --requirepass, $(PROXY_PASSWORD),
                  --server-password, $(SERVER_PASSWORD), --sentinel-password, $(SENTINEL_PASSWORD), --sentinels,
                  "torc-sentinel-0.torc-sentinel:26379,torc-sentinel-1.torc-sentinel:26379,torc-sentinel-2.torc-sentinel:26379",
                  --metrics-port, "9121", --metrics-bind, "*"]
        ports: [{name: redis, containerPort: 6379}, {name: metrics, containerPort: 9121}]
        livenessProbe: {httpGet: {path: /livez, port: metrics}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 12}
        readinessProbe: {httpGet: {path: /readyz, port: metrics}, periodSeconds: 2, timeoutSeconds: 2}
        lifecycle: {preStop: {exec: {command: [sleep, "5"]}}}  # until the Service sends no more clients
        resources: {requests: {cpu: 500m, memory: 512Mi}, limits: {memory: 512Mi}}
        securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
        volumeMounts: [{name: data, mountPath: /data}]
      volumes: [{name: data, emptyDir: {}}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: torc-proxy}
spec: {maxUnavailable: 1, selector: {matchLabels: {app: torc-proxy}}}
