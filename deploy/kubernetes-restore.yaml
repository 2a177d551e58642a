# Restores the mesh of kubernetes.yaml from its archive, into a new volume for the first pod.
# Follow the steps in docs/operations/deploy.md: the pods must be stopped, and their volumes gone.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  # The StatefulSet gives the claim of this name to quorate-0.
  name: data-quorate-0
  labels: { app: quorate }
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 1Gi
---
apiVersion: batch/v1
kind: Job
metadata:
  name: quorate-restore
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: restore
          image: quorate # Replace with the image of the StatefulSet.
          command: [quorate] # The image of an application has it in /app/node_modules/.bin/quorate.
          # For an earlier state, add --at=2026-03-01T09:00:00Z.
          args:
            - restore
            - --from=$(QUORATE_ARCHIVE)
          envFrom:
            - secretRef: { name: quorate-archive }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: data
          persistentVolumeClaim: { claimName: data-quorate-0 }
        - name: tmp
          emptyDir: {}
