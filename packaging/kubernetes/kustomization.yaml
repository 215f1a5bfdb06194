# setup.yaml is not listed, because it is applied only once.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [servers.yaml, sentinels.yaml, proxies.yaml]
