# The site and its visitors. All that the site knows of the cluster is in the Secret of its user.
apiVersion: v1
kind: Pod
metadata:
  name: website
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  enableServiceLinks: false
  terminationGracePeriodSeconds: 1
  securityContext:
    runAsNonRoot: true
    seccompProfile: {type: RuntimeDefault}
  containers:
  - name: django
    image: sessions:1
    imagePullPolicy: IfNotPresent
    command: [python3, -m, gunicorn, "--bind=127.0.0.1:8000", --threads=8, --no-control-socket, website]
    env:
    - name: REDIS_URL
      valueFrom:
        secretKeyRef: {name: demo-user-website, key: redis-url}
    - {name: REDIS_CA, value: /run/secrets/website/ca.crt}
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities: {drop: [ALL]}
    volumeMounts:
    - {name: user, mountPath: /run/secrets/website, readOnly: true}
    - {name: tmp, mountPath: /tmp}
  - name: visitors
    image: sessions:1
    imagePullPolicy: IfNotPresent
    command: [python3, visitors.py, "8000"]
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities: {drop: [ALL]}
  volumes:
  - name: user
    secret: {secretName: demo-user-website}
  - name: tmp
    emptyDir: {medium: Memory, sizeLimit: 8Mi}
