# The group "shop": a primary and two replicas. The chart in ../helm gives the reasons for these settings.
apiVersion: v1
kind: Service
metadata: {name: torc-server}
spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {app: torc-server}, ports: [{port: 6379}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: torc-server}
spec:
  serviceName: torc-server
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: torc-server}}
  template:
    metadata: {labels: {app: torc-server}}
    spec:
      terminationGracePeriodSeconds: 60
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: {runAsNonRoot: true, runAsUser: 6379, fsGroup: 6379, seccompProfile: {type: RuntimeDefault}}
      topologySpreadConstraints:
      - {topologyKey: kubernetes.io/hostname, maxSkew: 1, whenUnsatisfiable: DoNotSchedule, nodeTaintsPolicy: Honor,
         labelSelector: {matchLabels: {app: torc-server}}}
      containers:
      - name: server
        image: torc
        envFrom: [{secretRef: {name: torc}}]
        env: [{name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]
        command: [torc-server, --dir, /data, --bind, "*", --appendonly, "yes", --maxmemory, 1gb, --sentinel-managed, "yes",
                  --replica-announce-ip, $(POD).torc-server, --sentinel-password, $(SENTINEL_PASSWORD),
                  --requirepass, $(SERVER_PASSWORD), --masterauth, $(SERVER_PASSWORD),
                  --metrics-port, "9121", --metrics-bind, "*"]
        ports: [{name: redis, containerPort: 6379}, {name: metrics, containerPort: 9121}]
        livenessProbe: {httpGet: {path: /livez, port: metrics}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 12}
        readinessProbe: {httpGet: {path: /readyz, port: metrics}, periodSeconds: 2, timeoutSeconds: 2}
        resources: {requests: {cpu: 500m, memory: 1536Mi}, limits: {memory: 1536Mi}}
        securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Gi}}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: torc-server}
spec: {maxUnavailable: 1, selector: {matchLabels: {app: torc-server}}}
