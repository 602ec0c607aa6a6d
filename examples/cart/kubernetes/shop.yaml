# Two copies of the shop. All that they know of the cluster is in the mounted Secret.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: cart
spec:
  replicas: 2
  selector:
    matchLabels: {app: cart}
  template:
    metadata:
      labels: {app: cart}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: shop
        image: cart:1
        env:
        - {name: DRIFTKV_CREDENTIALS, value: /run/secrets/shop}
        ports:
        - {name: http, containerPort: 8000}
        readinessProbe:
          httpGet: {path: /healthz, port: http}
          periodSeconds: 2
          timeoutSeconds: 5
        lifecycle:
          preStop:                      # the Service stops sending clicks before the shop stops taking them
            sleep: {seconds: 5}
        resources:
          requests: {cpu: 50m, memory: 96Mi}
          limits: {memory: 256Mi}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        volumeMounts:                   # with `subPath`, the files would not follow a new token or CA
        - {name: user, mountPath: /run/secrets/shop, readOnly: true}
        - {name: tmp, mountPath: /tmp}
      volumes:
      - name: user
        secret: {secretName: demo-user-shop}
      - name: tmp
        emptyDir: {medium: Memory, sizeLimit: 8Mi}
---
apiVersion: v1
kind: Service
metadata:
  name: cart
spec:
  selector: {app: cart}
  ports:
  - {name: http, port: 80, targetPort: http}
