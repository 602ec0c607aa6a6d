# The cluster of `make kind` and `make e2e-kind`: three workers, each in a zone of its own.
# The image is the one for Kubernetes 1.34 that was released with kind 0.31. Without it, each version
# of kind would choose another Kubernetes.
kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
nodes:
- role: control-plane
  image: &image kindest/node:v1.34.3@sha256:08497ee19eace7b4b5348db5c6a1591d7752b164530a36f855cb0f2bdcbadd48
- {role: worker, image: *image, labels: {topology.kubernetes.io/zone: zone-0}}
- {role: worker, image: *image, labels: {topology.kubernetes.io/zone: zone-1}}
- {role: worker, image: *image, labels: {topology.kubernetes.io/zone: zone-2}}
