#!/usr/bin/env bash
# Copyright The Delegation Operator Authors.
# SPDX-License-Identifier: Apache-2.0
#
# Links etcd, kube-apiserver, kube-controller-manager and kubectl into bin/k8s. They come from the first source that
# works: KUBEBUILDER_ASSETS, what is linked already, conda-forge, setup-envtest, a build from source.
# K8S chooses the Kubernetes version, such as 1.30. The version of hack/localcluster is always built from source,
# because conda-forge's etcd is too old for WatchList.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

kubernetes=${K8S:-1.34}    # of conda-forge and setup-envtest
etcd=3.4.16                # of conda-forge
setup_envtest=v0.25.3      # as go.mod has controller-runtime
from_source=v1.37.3        # as hack/localcluster/go.mod has it
log=bin/control-plane.log

# link SOURCE DIRECTORY links the programs, unless a required one doesn't run.
link() {
	local name directory
	for name in etcd kube-apiserver; do "$2/$name" --version >/dev/null 2>&1 || return 1; done
	"$2/kubectl" version --client >/dev/null 2>&1 || return 1
	directory=$(cd "$2" && pwd)
	mkdir -p bin/k8s
	for name in etcd kube-apiserver kubectl kube-controller-manager; do
		rm -f "bin/k8s/$name"
		if [[ -x $directory/$name ]]; then ln -s "$directory/$name" "bin/k8s/$name"; fi
	done
	echo "$kubernetes" >bin/k8s/.requested
	echo "control plane: $(bin/k8s/kube-apiserver --version), from $1"
	if [[ ! -e bin/k8s/kube-controller-manager ]]; then
		echo "  without kube-controller-manager: namespaces are not deleted, nor objects whose owner is gone"
	fi
}

download_from_conda_forge() {
	command -v micromamba >/dev/null || return 1
	micromamba create --yes --prefix "$PWD/bin/conda-forge-$kubernetes" --override-channels --channel conda-forge \
		"kubernetes-server=$kubernetes" "kubernetes-client=$kubernetes" "etcd=$etcd" >"$log" 2>&1
}

download_with_setup_envtest() {
	envtest=$(go run "sigs.k8s.io/controller-runtime/tools/setup-envtest@$setup_envtest" \
		use "$kubernetes" --bin-dir "$PWD/bin/envtest" --print path 2>"$log")
}

# One binary with four names: most of the code of the four is the same.
build_from_source() {
	local package flags='-s -w' minor=${from_source#v1.}
	for package in k8s.io/component-base/version k8s.io/client-go/pkg/version; do
		# Clients parse what the server reports, as in a release build.
		flags+=" -X $package.gitVersion=$from_source -X $package.gitMajor=1 -X $package.gitMinor=${minor%%.*}"
		flags+=" -X $package.gitCommit=unknown -X $package.gitTreeState=clean -X $package.buildDate=1970-01-01T00:00:00Z"
	done
	mkdir -p bin/from-source
	hack/heartbeat.sh "building Kubernetes $from_source and etcd from source: 10 minutes" \
		go -C hack/localcluster build -buildvcs=false -ldflags "$flags" -o "$PWD/bin/from-source/localcluster" .
	for name in etcd kube-apiserver kube-controller-manager kubectl; do ln -sf localcluster "bin/from-source/$name"; done
	link "its source" bin/from-source
}

mkdir -p bin
if [[ -n ${KUBEBUILDER_ASSETS:-} && -z ${K8S:-} ]]; then
	link "KUBEBUILDER_ASSETS" "$KUBEBUILDER_ASSETS" || { echo "KUBEBUILDER_ASSETS=$KUBEBUILDER_ASSETS has no etcd, kube-apiserver and kubectl that run" >&2; exit 1; }
elif grep -qsxF "$kubernetes" bin/k8s/.requested && bin/k8s/etcd --version &>/dev/null && bin/k8s/kube-apiserver --version &>/dev/null; then
	: # linked before
elif [[ $from_source. == v$kubernetes.* ]]; then
	build_from_source
elif download_from_conda_forge && link conda-forge "bin/conda-forge-$kubernetes/bin"; then
	:
elif download_with_setup_envtest && link setup-envtest "$envtest"; then
	:
elif [[ -z ${K8S:-} ]]; then
	build_from_source
else
	echo "K8S=$K8S: neither conda-forge nor setup-envtest has this version, see $log. Name a version such as 1.30" >&2
	exit 1
fi
