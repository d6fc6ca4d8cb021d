{{/* Lists the nodes of all roles. `folder` is a directory that exists once the node is initialised. */}}
{{- define "wmall.nodes" -}}
{{- $all := list -}}
{{- range .Values.metadata }}{{ $all = append $all (merge (dict "role" "metadata-node" "kind" "metadata" "folder" "data" "port" 7400) .) }}{{ end -}}
{{- range .Values.data }}{{ $all = append $all (merge (dict "role" "data-node" "kind" "data" "folder" "disk-1" "port" 7500) .) }}{{ end -}}
{{- range .Values.validators }}{{ $all = append $all (merge (dict "role" "validator" "kind" "validator" "folder" "data" "port" 7700) .) }}{{ end -}}
{{- range .Values.gateways }}{{ $all = append $all (merge (dict "role" "gateway" "kind" "gateway" "folder" "identity" "port" 9000) . (dict "size" "1Gi")) }}{{ end -}}
{{- dict "nodes" $all | toJson -}}
{{- end -}}

{{- define "wmall.labels" -}}
app.kubernetes.io/name: wmall-store
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{/*
Start script of a node. Renewed certificates are stored on the volume, so the Secret is unpacked only once. It goes
into a subdirectory, because root owns the mount point. Mounting makes keys group-readable, which wmall rejects.
*/}}
{{- define "wmall.start" -}}
set -eu
umask 077
if ! test -d node; then
  rm -rf unpacked
  mkdir unpacked
  tar -C unpacked -xf /secret/node.tar
  mv unpacked node
fi
cd node
find . -maxdepth 2 -name '*key*' -type f -exec chmod 600 {} +
test -d {{ .folder }} || wmall --config {{ .role }}.toml {{ .role }} init
exec wmall --config {{ .role }}.toml {{ .role }} run
{{- end -}}
