# The driver in this folder, and its classes.
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: {name: csi.e2e.driftkv.io}
spec: {attachRequired: false, fsGroupPolicy: File}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: csi}
provisioner: csi.e2e.driftkv.io
volumeBindingMode: WaitForFirstConsumer
allowVolumeExpansion: true
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata: {name: csi, annotations: {snapshot.storage.kubernetes.io/is-default-class: "true"}}
driver: csi.e2e.driftkv.io
deletionPolicy: Delete
