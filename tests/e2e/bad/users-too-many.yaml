# refused: spec.security.users
# refused: at most 64
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  security:
    users:
    - {name: user-0}
    - {name: user-1}
    - {name: user-2}
    - {name: user-3}
    - {name: user-4}
    - {name: user-5}
    - {name: user-6}
    - {name: user-7}
    - {name: user-8}
    - {name: user-9}
    - {name: user-10}
    - {name: user-11}
    - {name: user-12}
    - {name: user-13}
    - {name: user-14}
    - {name: user-15}
    - {name: user-16}
    - {name: user-17}
    - {name: user-18}
    - {name: user-19}
    - {name: user-20}
    - {name: user-21}
    - {name: user-22}
    - {name: user-23}
    - {name: user-24}
    - {name: user-25}
    - {name: user-26}
    - {name: user-27}
    - {name: user-28}
    - {name: user-29}
    - {name: user-30}
    - {name: user-31}
    - {name: user-32}
    - {name: user-33}
    - {name: user-34}
    - {name: user-35}
    - {name: user-36}
    - {name: user-37}
    - {name: user-38}
    - {name: user-39}
    - {name: user-40}
    - {name: user-41}
    - {name: user-42}
    - {name: user-43}
    - {name: user-44}
    - {name: user-45}
    - {name: user-46}
    - {name: user-47}
    - {name: user-48}
    - {name: user-49}
    - {name: user-50}
    - {name: user-51}
    - {name: user-52}
    - {name: user-53}
    - {name: user-54}
    - {name: user-55}
    - {name: user-56}
    - {name: user-57}
    - {name: user-58}
    - {name: user-59}
    - {name: user-60}
    - {name: user-61}
    - {name: user-62}
    - {name: user-63}
    - {name: user-64}
