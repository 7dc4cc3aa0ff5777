# A cluster of Tarn in Kubernetes: three primaries with a replica each. docs/containers.md has the
# steps. It needs the secret "tarn", and your own image in both lines "image:".

# Gives each pod the name tarn-N.tarn, which stays when its address changes.
apiVersion: v1
kind: Service
metadata:
  name: tarn
  labels: {app: tarn}
spec:
  clusterIP: None
  # A node is ready only in a cluster, so the Job and the other nodes must find it before that.
  publishNotReadyAddresses: true
  selector: {app: tarn}
  ports:
    - {name: clients, port: 6379}
    - {name: standalone, port: 6380}
    - {name: sentinel, port: 26379}
    - {name: bus, port: 16379}
    - {name: metrics, port: 9121}
---
# One address for programs that know only a single Redis server. Each ready pod serves every key.
apiVersion: v1
kind: Service
metadata:
  name: tarn-standalone
  labels: {app: tarn}
spec:
  selector: {app: tarn}
  ports:
    - {name: standalone, port: 6379, targetPort: standalone}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: tarn
spec:
  serviceName: tarn
  replicas: 6
  # A cluster that starts needs most of its voters at once.
  podManagementPolicy: Parallel
  # Time for clients to find a restarted node, before an update stops the next one.
  minReadySeconds: 10
  selector:
    matchLabels: {app: tarn}
  template:
    metadata:
      labels: {app: tarn}
    spec:
      # A primary first hands over, then writes its last snapshot.
      terminationGracePeriodSeconds: 120
      automountServiceAccountToken: false
      # Variables such as TARN_PORT would otherwise describe the services of the namespace.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: tarn}
      containers:
        - name: tarn
          image: registry.example/tarn:latest
          args:
            - --cluster-enabled
            - "yes"
            - --cluster-standalone-port
            - "6380"
            - --sentinel-port
            - "26379"
            - --cluster-announce-hostname
            - $(POD).tarn.$(NAMESPACE).svc.cluster.local
            - --cluster-preferred-endpoint-type
            - hostname
            # Copies of a shard are placed in different zones. Here each machine counts as one.
            - --availability-zone
            - $(MACHINE)
            - --metrics-port
            - "9121"
            # A part of the container's memory limit. The rest is room for buffers.
            - --maxmemory
            - 70%
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: MACHINE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: TARN_PASSWORD_FILE, value: /secret/password}
            - {name: TARN_CLUSTER_SECRET_FILE, value: /secret/cluster-secret}
          ports:
            - {name: clients, containerPort: 6379}
            - {name: standalone, containerPort: 6380}
            - {name: sentinel, containerPort: 26379}
            - {name: bus, containerPort: 16379}
            - {name: metrics, containerPort: 9121}
          # A replica is ready once it is in the in-sync set. A drain or an update waits for that.
          readinessProbe:
            httpGet: {path: /health/ready, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          # A node is alive while it loads its data, so a long start is not taken for a failure.
          livenessProbe:
            httpGet: {path: /health/alive, port: metrics}
            timeoutSeconds: 5
            periodSeconds: 10
            failureThreshold: 6
          resources:
            requests: {cpu: 500m, memory: 1Gi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: secret, mountPath: /secret, readOnly: true}
      volumes:
        - {name: secret, secret: {secretName: tarn}}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 8Gi}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: tarn
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: tarn}
---
# Joins the pods once they all answer. A cluster that has its replicas already is left alone.
apiVersion: batch/v1
kind: Job
metadata:
  name: tarn-create
spec:
  activeDeadlineSeconds: 1800
  ttlSecondsAfterFinished: 3600
  template:
    spec:
      restartPolicy: OnFailure
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: create
          image: registry.example/tarn:latest
          args:
            - bash
            - -c
            - |
              until redis-cli -h tarn-0.tarn cluster nodes | grep -c slave | grep -qvx '[012]' ||
                  tarn-cluster create tarn-{0..5}.tarn:6379 --replicas 1 --yes; do
                sleep 2
              done
          env:
            - {name: TARN_PASSWORD_FILE, value: /secret/password}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: secret, mountPath: /secret, readOnly: true}
      volumes:
        - {name: secret, secret: {secretName: tarn}}
