# The identity with which gwnode follows the Services of the namespace shop.
apiVersion: v1
kind: ServiceAccount
metadata: { name: gwnode, namespace: kube-system }
---
# Kubernetes fills in a token that does not expire. Gateways that run in pods do not need it.
apiVersion: v1
kind: Secret
type: kubernetes.io/service-account-token
metadata:
  name: gwnode-token
  namespace: kube-system
  annotations: { kubernetes.io/service-account.name: gwnode }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: { name: gwnode }
rules:
  - { apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch] }
  # This rule is needed only for ports that the gateway file gives by number.
  - { apiGroups: [""], resources: [services], verbs: [list, watch] }
---
# Repeat this for each namespace, or use a ClusterRoleBinding for all of them.
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: gwnode, namespace: shop }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: gwnode }
subjects:
  - { kind: ServiceAccount, name: gwnode, namespace: kube-system }
