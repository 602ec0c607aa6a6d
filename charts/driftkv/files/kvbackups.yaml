# `make fix` writes this file. Change operator/src/crd/backup.rs instead.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: kvbackups.driftkv.io
spec:
  group: driftkv.io
  names:
    kind: KVBackup
    plural: kvbackups
    shortNames:
    - kvb
    singular: kvbackup
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster
      name: Cluster
      type: string
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.size
      name: Size
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A backup of a KVCluster, which is one VolumeSnapshot for each node.
        properties:
          spec:
            description: Which cluster is backed up.
            properties:
              cluster:
                description: |-
                  The name of a KVCluster in the same namespace.
                  It cannot change.
                maxLength: 40
                minLength: 1
                type: string
                x-kubernetes-validations:
                - message: cluster must be the name of a KVCluster
                  rule: self.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
                - message: cluster cannot change. Create another KVBackup.
                  rule: self == oldSelf
            required:
            - cluster
            type: object
          status:
            default: {}
            description: How far the backup is, and what it holds.
            nullable: true
            properties:
              clusterId:
                description: The identity of the cluster's data.
                nullable: true
                type: string
              clusterSpec:
                description: |-
                  The spec of the cluster, without its templates and its settings for backups and restores.
                  Members, image, storage and security are those that the volumes had.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              conditions:
                default: []
                description: |-
                  What is true of the backup.
                  - Ready: it can be restored.
                  - Scheduled: a schedule has made it, and will delete it.
                  - Stalled: it has failed. Other backups lack this condition.
                items:
                  description: >-
                    Condition contains details for one aspect of the current state of this API
                    Resource.
                  properties:
                    lastTransitionTime:
                      description: >-
                        lastTransitionTime is the last time the condition transitioned from one status
                        to another. This should be when the underlying condition changed.  If that is not
                        known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: >-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      type: string
                    observedGeneration:
                      description: >-
                        observedGeneration represents the .metadata.generation that the condition was
                        set based upon. For instance, if .metadata.generation is currently 12, but the
                        .status.conditions[x].observedGeneration is 9, the condition is out of date with
                        respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: >-
                        reason contains a programmatic identifier indicating the reason for the
                        condition's last transition. Producers of specific condition types may define expected
                        values and meanings for this field, and whether the values are considered a
                        guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              endedAt:
                description: When it was completed or given up.
                format: date-time
                nullable: true
                type: string
              message:
                default: ""
                description: What the backup waits for, or what came of it.
                type: string
              observedGeneration:
                default: 0
                description: >-
                  The generation that this status describes. It is 0 until the operator has seen
                  the backup.
                format: int64
                type: integer
              phase:
                default: Pending
                description: |-
                  The state of the backup in one word.
                  - Pending: it waits for its cluster or for another backup.
                  - Running: its snapshots are being taken.
                  - Completed: it can be restored.
                  - Failed: it was given up, or some of its snapshots are gone.
                enum:
                - Pending
                - Running
                - Completed
                - Failed
                type: string
              size:
                description: >-
                  The size that the volume of each restored node needs, if the storage driver
                  says so.
                nullable: true
                type: string
              snapshots:
                description: The names of its VolumeSnapshots.
                items:
                  type: string
                type: array
              startedAt:
                description: When the backup began. It has every write that was acknowledged before.
                format: date-time
                nullable: true
                type: string
            type: object
        required:
        - spec
        title: KVBackup
        type: object
        x-kubernetes-validations:
        - message: >-
            metadata.name must have at most 63 characters (a-z and 0-9, with - only in
            between), because it becomes a label
          rule: >-
            self.metadata.name.size() <= 63 &&
            self.metadata.name.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
    served: true
    storage: true
    subresources:
      status: {}
