#!/usr/bin/env bash
# Validates manifests against a real API server and lets controllers create the pods: `deploy/kubernetes.sh FILE PODS`.
# PODS is the expected number of pods. There is no kubelet, so they never run.
set -euo pipefail
manifests=$(realpath "$1")
work=$(mktemp -d)
running=()
clean() {
  status=$?
  kill "${running[@]}" 2>/dev/null || true
  wait
  if [ "$status" != 0 ]; then tail -n 20 "$work"/*.log >&2; fi
  rm -rf "$work"
  exit "$status"
}
trap clean EXIT
cd "$work"
starts() {
  "$@" 2>"$(basename "$1").log" >&2 &
  running+=($!)
}

openssl genrsa -out accounts.key 2048 2>/dev/null
echo 'test,test,test,system:masters' >tokens.csv
cat >config <<END
apiVersion: v1
kind: Config
clusters: [{name: test, cluster: {server: "https://127.0.0.1:27643", insecure-skip-tls-verify: true}}]
users: [{name: test, user: {token: test}}]
contexts: [{name: test, context: {cluster: test, user: test}}]
current-context: test
END
starts etcd --data-dir etcd --listen-peer-urls http://127.0.0.1:27380 \
  --listen-client-urls http://127.0.0.1:27379 --advertise-client-urls http://127.0.0.1:27379
starts kube-apiserver --etcd-servers http://127.0.0.1:27379 --bind-address 127.0.0.1 --secure-port 27643 --cert-dir . \
  --service-cluster-ip-range 10.0.0.0/24 --token-auth-file tokens.csv --disable-admission-plugins ServiceAccount \
  --service-account-issuer https://test --service-account-key-file accounts.key --service-account-signing-key-file accounts.key
starts kube-controller-manager --kubeconfig config --bind-address 127.0.0.1 --secure-port 27657 --cert-dir . \
  --controllers 'statefulset-controller,disruption-controller' --leader-elect=false

export KUBECONFIG=$work/config
for _ in $(seq 120); do
  if kubectl get --raw /readyz >/dev/null 2>&1; then break; fi
  sleep 0.5
done
kubectl apply --validate=strict -f "$manifests"
for _ in $(seq 120); do
  pods=$(kubectl get pods -o name | wc -l)
  if [ "$pods" = "$2" ]; then break; fi
  sleep 0.5
done
echo "$pods of $2 pods created"
test "$pods" = "$2"

# Without a kubelet, the test reports the pods as running itself.
for pod in $(kubectl get pods -o name); do
  kubectl patch "$pod" --subresource=status --type=merge \
    -p '{"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}' >/dev/null
done
healthy() { kubectl wait --timeout=60s --for=jsonpath='{.status.currentHealthy}'="$2" "pdb/wmall-$1-nodes" >/dev/null; }
evict() {
  echo '{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "'"$1"'"}}' \
    | kubectl create --raw "/api/v1/namespaces/default/pods/$1/eviction?dryRun=All" -f - 2>&1
}
for role in metadata data; do
  healthy $role 3
  evict $role-2-0 >/dev/null
  # A node that is scaled to zero uses up the budget.
  kubectl scale statefulset $role-1 --replicas=0 >/dev/null
  healthy $role 2
  if refusal=$(evict $role-2-0); then echo "a second $role node was evicted" >&2; exit 1; fi
  grep -q 'disruption budget' <<<"$refusal"
done
