# A Tarn cluster on Kubernetes: three primaries with one replica each. Before applying this file,
# create the Secret "tarn" and set both "image:" lines to your image. See README.md.

# Headless Service that gives each pod the stable DNS name tarn-N.tarn.
apiVersion: v1
kind: Service
metadata:
  name: tarn
  labels: {app: tarn}
spec:
  clusterIP: None
  # Pods become ready only after joining the cluster, so their names must resolve before then.
  publishNotReadyAddresses: true
  selector: {app: tarn}
  ports:
    - {name: clients, port: 6379}
    - {name: standalone, port: 6380}
    - {name: sentinel, port: 26379}
    - {name: bus, port: 16379}
    - {name: metrics, port: 9121}
---
# A single address for clients that are not cluster-aware. Any ready pod can serve any key.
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
# The address for Sentinel clients. Unlike the headless Service, it leads only to ready pods.
apiVersion: v1
kind: Service
metadata:
  name: tarn-sentinel
  labels: {app: tarn}
spec:
  selector: {app: tarn}
  ports:
    - {name: sentinel, port: 26379, targetPort: sentinel}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: tarn
spec:
  serviceName: tarn
  replicas: 6
  # Start all pods together, because the cluster needs a majority of its voters to become ready.
  podManagementPolicy: Parallel
  # Give clients time to reconnect to a restarted node before a rolling update stops the next one.
  minReadySeconds: 10
  selector:
    matchLabels: {app: tarn}
  template:
    metadata:
      labels: {app: tarn}
    spec:
      # The longest time that the preStop hook can wait. A healthy cluster needs a few seconds.
      terminationGracePeriodSeconds: 86400
      automountServiceAccountToken: false
      # Prevent Kubernetes from injecting Service variables such as TARN_PORT.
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
            # The nodes of a shard are spread across zones. Here, each Kubernetes node is a zone.
            - --availability-zone
            - $(MACHINE)
            - --metrics-port
            - "9121"
            # A share of the container's memory limit. The remainder is headroom for buffers.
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
          # With Parallel, a rolling update deletes a pod even if one with a lower number is down.
          # This hook keeps the server running until the cluster can do without it.
          lifecycle:
            preStop:
              exec: {command: [tarn-prestop, tarn]}
          # A replica is ready once it is in sync. Node drains and rolling updates wait for this.
          readinessProbe:
            httpGet: {path: /health/ready, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          # This probe succeeds while data is loading, so a slow startup does not cause a restart.
          livenessProbe:
            httpGet: {path: /health/alive, port: metrics}
            timeoutSeconds: 5
            periodSeconds: 10
            failureThreshold: 6
            terminationGracePeriodSeconds: 120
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
# Creates the cluster once all pods respond. Does nothing if the cluster already has its replicas.
# The first shard gets all slots, so that any application works. README.md says how to use the others.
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
                  tarn-cluster create tarn-{0..5}.tarn:6379 --replicas 1 --defer-sharding --yes; do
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
