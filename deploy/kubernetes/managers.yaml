# Three managers in the namespace of the MySQL pods. See docs/operating/kubernetes.md.
# Set the image in both containers. No container was run in the tests.
apiVersion: v1
kind: ConfigMap
metadata:
  name: conclave
  namespace: mysql
data:
  # One manager.toml for each pod. A manager that has lost its volume needs a new id.
  conclave-0.toml: |
    id = 1
    rack = "r1"
    advertise = "conclave-0.conclave.mysql.svc.cluster.local:7300"
    listen = "0.0.0.0:7300"
    data_dir = "/var/lib/conclave/manager"
    secrets = "/run/conclave/private/secrets.toml"
    tls = { ca = "/run/conclave/private/ca.pem", cert = "/run/conclave/private/own.pem", key = "/run/conclave/private/own.key" }
    http = { listen = "0.0.0.0:7380" }
  conclave-1.toml: |
    id = 2
    rack = "r2"
    advertise = "conclave-1.conclave.mysql.svc.cluster.local:7300"
    listen = "0.0.0.0:7300"
    data_dir = "/var/lib/conclave/manager"
    secrets = "/run/conclave/private/secrets.toml"
    tls = { ca = "/run/conclave/private/ca.pem", cert = "/run/conclave/private/own.pem", key = "/run/conclave/private/own.key" }
    http = { listen = "0.0.0.0:7380" }
  conclave-2.toml: |
    id = 3
    rack = "r3"
    advertise = "conclave-2.conclave.mysql.svc.cluster.local:7300"
    listen = "0.0.0.0:7300"
    data_dir = "/var/lib/conclave/manager"
    secrets = "/run/conclave/private/secrets.toml"
    tls = { ca = "/run/conclave/private/ca.pem", cert = "/run/conclave/private/own.pem", key = "/run/conclave/private/own.key" }
    http = { listen = "0.0.0.0:7380" }
---
apiVersion: v1
kind: Service
metadata:
  name: conclave
  namespace: mysql
spec:
  clusterIP: None
  # A manager is ready only when it knows a leader, so its name must resolve before that.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: conclave
  ports:
    - { name: grpc, port: 7300 }
    - { name: https, port: 7380 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: conclave
  namespace: mysql
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: conclave
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: conclave
  namespace: mysql
spec:
  serviceName: conclave
  replicas: 3
  # No manager becomes ready alone, so they must start together.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels:
      app.kubernetes.io/name: conclave
  template:
    metadata:
      labels:
        app.kubernetes.io/name: conclave
      annotations:
        kubectl.kubernetes.io/default-container: manager
    spec:
      serviceAccountName: conclave
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        # Otherwise each start would open the stored secrets to the group.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: conclave
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: conclave
      initContainers:
        # The group may read a mounted Secret, and the manager refuses such files. The copy holds only this pod's key.
        - name: copy-secrets
          image: registry.example.com/conclave:0.3.0
          command:
            - sh
            - -ec
            - |
              cd /run/conclave/secret
              install -m 600 ca.pem secrets.toml ../private
              install -m 600 "$POD.pem" ../private/own.pem
              install -m 600 "$POD.key" ../private/own.key
          env:
            - { name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: secret, mountPath: /run/conclave/secret, readOnly: true }
            - { name: private, mountPath: /run/conclave/private }
      containers:
        - name: manager
          image: registry.example.com/conclave:0.3.0
          command: [conclave, manager, --config, /run/conclave/config/$(POD).toml]
          env:
            - { name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            # For the commands that you run with kubectl exec.
            - { name: CONCLAVE_MANAGERS, value: "$(POD).conclave.mysql.svc.cluster.local:7300" }
            - { name: CONCLAVE_CA, value: /run/conclave/private/ca.pem }
            - { name: CONCLAVE_CERT, value: /run/conclave/private/own.pem }
            - { name: CONCLAVE_KEY, value: /run/conclave/private/own.key }
          ports:
            - { name: grpc, containerPort: 7300 }
            - { name: https, containerPort: 7380 }
          readinessProbe:
            httpGet: { path: /readyz, port: 7380, scheme: HTTPS }
            periodSeconds: 2
          livenessProbe:
            httpGet: { path: /livez, port: 7380, scheme: HTTPS }
            timeoutSeconds: 5
            failureThreshold: 6
          # Set no CPU limit. A throttled manager counts as stalled, and its vote does not allow a failover.
          resources:
            requests: { cpu: 250m, memory: 256Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: config, mountPath: /run/conclave/config, readOnly: true }
            - { name: private, mountPath: /run/conclave/private, readOnly: true }
            - { name: kubernetes, mountPath: /run/conclave/kubernetes, readOnly: true }
            - { name: data, mountPath: /var/lib/conclave }
      volumes:
        - name: config
          configMap: { name: conclave }
        - name: secret
          secret: { secretName: conclave, defaultMode: 0440 }
        - name: private
          emptyDir: { medium: Memory, sizeLimit: 1Mi }
        - name: kubernetes
          projected:
            sources:
              - serviceAccountToken: { path: token }
              - configMap: { name: kube-root-ca.crt }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 2Gi }
