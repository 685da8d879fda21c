# A new volume for the first node of the release "tanda", and a pod in which `tanda restore` can
# fill it; see docs/operations/recovery.md. Use the release's image, storage, memory limit and
# scheduling rules, so that the volume is created where the first node can run.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-tanda-0
  labels:
    app.kubernetes.io/name: tanda
    app.kubernetes.io/instance: tanda
spec:
  # storageClassName: NAME
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 10Gi
---
apiVersion: v1
kind: Pod
metadata:
  name: tanda-restore
spec:
  imagePullSecrets: []
  nodeSelector: {}
  tolerations: []
  restartPolicy: Never
  terminationGracePeriodSeconds: 1
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext:
    runAsNonRoot: true
    fsGroup: 10001
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile:
      type: RuntimeDefault
  containers:
    - name: tanda
      image: YOUR_REGISTRY/tanda:VERSION
      command: [sleep, infinity]
      resources:
        limits:
          memory: 1Gi
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities:
          drop: [ALL]
      volumeMounts:
        - name: data
          mountPath: /var/lib/tanda
  volumes:
    - name: data
      persistentVolumeClaim:
        claimName: data-tanda-0
