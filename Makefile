# Tools, the local control plane and the product are built with the same
# settings, so that they share the Go build cache.
export CGO_ENABLED := 0
# The linter's cache holds absolute paths. Shared between two clones, it reports the other one's files.
export GOLANGCI_LINT_CACHE := $(CURDIR)/bin/lint-cache

SHELL := /usr/bin/env bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
.DELETE_ON_ERROR:

CONTROLLER_GEN_VERSION := v0.23.0
# RELEASE_GO builds what is audited and released; Go downloads it. Everything else uses the installed Go.
RELEASE_GO := go$(shell sed -n 's/^ARG BUILDER_IMAGE=.*golang://p' Dockerfile)
# IMG replaces the manager's image in dist/install.yaml.
IMG ?=
# K8S is the Kubernetes version of the local control plane, such as 1.30.
export K8S ?=
# TEST_PACKAGES are what make test runs, and TEST_FLAGS are added to go test. CI runs all packages.
TEST_PACKAGES ?= $(if $(filter true,$(CI)),./...,$$(go list ./... | grep -vE '/test/(bench|browser|bucket|cluster|gitops|install|interop|proxy)'))
TEST_FLAGS ?=
# make test-cluster runs the images TEST_REPOSITORY/TARGET:TEST_TAG, for each target of the Dockerfile.
TEST_REPOSITORY ?= localhost/delegation-operator
TEST_TAG ?= test
# FUZZTIME is how long make fuzz gives each target.
FUZZTIME ?= 60s

BIN := bin
TOOLS := $(BIN)/tools
CONTROLLER_GEN := $(TOOLS)/controller-gen
CRD_REF_DOCS := $(TOOLS)/crd-ref-docs
GOLANGCI_LINT := $(TOOLS)/golangci-lint
HELM := $(TOOLS)/helm
KUSTOMIZE := $(TOOLS)/kustomize
AUDIT_TOOLS := $(TOOLS)/govulncheck $(TOOLS)/indexdb
RELEASE_TOOLS := $(HELM) $(KUSTOMIZE) $(addprefix $(TOOLS)/,cosign goreleaser syft yq)
KUBECTL ?= $(if $(wildcard bin/k8s/kubectl),bin/k8s/kubectl,kubectl)

BROWSER_MODULES := test/browser/node_modules/.package-lock.json
CHART := charts/delegation-operator
GENERATED := api/v1alpha1/zz_generated.deepcopy.go config/crd/bases config/rbac/role.yaml $(CHART)/files docs/api-reference.md

##@ General

.PHONY: help
help: ## Show this help.
	@awk 'BEGIN {FS = ":.*##"; printf "Usage: make \033[36m<target>\033[0m\n"} \
		/^[a-zA-Z_0-9-]+:.*?##/ {printf "  \033[36m%-16s\033[0m %s\n", $$1, $$2} \
		/^##@/ {printf "\n\033[1m%s\033[0m\n", substr($$0, 5)}' $(MAKEFILE_LIST)

.PHONY: clean
clean: ## Stop the demo and the local control plane, and remove everything that was built.
	@if [[ -d .local/demo ]]; then $(MAKE) --no-print-directory demo-down; fi
	@if [[ -d .local/cluster ]]; then $(MAKE) --no-print-directory cluster-down; fi
	rm -rf bin dist .local

##@ Development

.PHONY: generate
generate: $(CONTROLLER_GEN) ## Generate the DeepCopy methods.
	$(CONTROLLER_GEN) object:headerFile=hack/boilerplate.go.txt paths=./api/...

.PHONY: manifests
manifests: $(CONTROLLER_GEN) ## Generate the CRDs and the manager's ClusterRole, and copy them into the chart.
	$(CONTROLLER_GEN) crd rbac:roleName=manager-role paths="{./api/...,./controllers/...}" \
		output:crd:artifacts:config=config/crd/bases output:rbac:artifacts:config=config/rbac
	cp config/crd/bases/*.yaml $(CHART)/files/crds/
	cp config/rbac/role.yaml $(CHART)/files/role.yaml
	cp config/admission/{author,configmaps,limits,sources}.yaml $(CHART)/files/admission/
	cp config/policy/continuations.yaml $(CHART)/files/policy.yaml

.PHONY: docs-api
docs-api: $(CRD_REF_DOCS) ## Generate docs/api-reference.md.
	$(CRD_REF_DOCS) --source-path=api --config=hack/api-reference.yaml --renderer=markdown \
		--templates-dir=hack/api-reference.templates --output-path=docs/api-reference.md --log-level=WARN

.PHONY: fmt
fmt: $(GOLANGCI_LINT) ## Format the code.
	$(GOLANGCI_LINT) fmt

# These linters don't analyze the source of dependencies, of which the notifier has very many.
NOTIFIER_LINTERS := copyloopvar,cyclop,errcheck,errorlint,ineffassign,lll,misspell,revive,unconvert

.PHONY: lint
lint: $(GOLANGCI_LINT) ## Run the linters.
	$(GOLANGCI_LINT) run
	cd notifier && $(abspath $(GOLANGCI_LINT)) run --enable-only=$(NOTIFIER_LINTERS)

.PHONY: lint-workflows
lint-workflows: $(TOOLS)/actionlint $(TOOLS)/shellcheck ## Check the GitHub workflows and the scripts that they run.
	$(TOOLS)/actionlint -shellcheck $(TOOLS)/shellcheck
	$(TOOLS)/shellcheck .ci/run hack/{audit,control-plane,release,test-kubernetes}.sh

.PHONY: verify
verify: generate manifests docs-api ## Check that generated files, go.mod and formatting are up to date.
	@unformatted=$$(gofmt -l .); \
		if [[ -n "$$unformatted" ]]; then echo "not formatted, run make fmt:"; echo "$$unformatted"; exit 1; fi
	@go mod tidy -diff || { echo "go.mod is not tidy: run go mod tidy"; exit 1; }
	@go -C notifier mod tidy -diff || { echo "notifier/go.mod is not tidy: run go -C notifier mod tidy"; exit 1; }
	@if [[ -n "$$(git status --porcelain -- $(GENERATED))" ]]; then \
		git --no-pager diff HEAD -- $(GENERATED); git status --short -- $(GENERATED); \
		echo "generated files are not up to date: commit the changes above"; exit 1; fi
	@echo "generated files, go.mod and formatting are up to date"

.PHONY: test
test: control-plane build $(if $(filter true,$(CI)),interop-deps $(BROWSER_MODULES)) ## Run the unit, API, end-to-end, plugin and security tests, and a tenth of the fault plans.
	@hack/missing-tools.sh
	go test -vet=off -count=1 -timeout=30m $(TEST_FLAGS) $(TEST_PACKAGES)

.PHONY: test-all
test-all: interop-deps $(if $(shell command -v npm),$(BROWSER_MODULES)) ## Run all tests, as CI does: also installation, GitOps, the page, the proxy and other SDKs.
	@$(MAKE) --no-print-directory test test-notifier TEST_PACKAGES=./...

.PHONY: test-notifier
test-notifier: control-plane $(HELM) ## Run the tests of the notifier, which is a module of its own.
	go build -o $(BIN)/ ./cmd/manager
	go -C notifier test -vet=off -count=1 $(TEST_FLAGS) .

# RACE_PACKAGES have goroutines or locks. Packages that need database drivers or kubectl are left out: they compile slowly.
# So is TestEndlessResponses: the race detector slows its compression down until the call times out.
RACE_PACKAGES ?= ./controllers ./cmd/manager ./internal/{agent,agentpool/...,auth,dedupproxy,server/inbound,plugin/ui,telemetry} \
	./pkg/idempotency/{dedup,steps}

.PHONY: test-race
test-race: control-plane build ## Run the unit tests of concurrent code and an end-to-end storm with the race detector. Needs gcc.
	CGO_ENABLED=1 go build -race -o $(BIN)/race/ ./cmd/manager
	CGO_ENABLED=1 go test -race -vet=off -count=1 -skip TestEndlessResponses $(TEST_FLAGS) $(RACE_PACKAGES)
	go -C test/e2e test -vet=off -count=1 -run 'TestStorm$$' -storm-manager=$(abspath $(BIN))/race/manager

SUITES ?= api e2e install

.PHONY: test-kubernetes
test-kubernetes: control-plane build $(HELM) ## Run the SUITES of test/ on K8S, and write the table of docs/install.md.
	hack/test-kubernetes.sh $(SUITES)

.PHONY: test-cluster
test-cluster: $(HELM) ## Run the chart in the pods of the cluster that KUBECONFIG names. Needs kubectl and the images.
	PATH="$(abspath $(TOOLS)):$$PATH" go -C test/cluster test -vet=off -count=1 -timeout=40m -v \
		-repository=$(TEST_REPOSITORY) -tag=$(TEST_TAG) $(TEST_FLAGS)

.PHONY: test-argocd
test-argocd: control-plane build $(TOOLS)/argocd ## Run the GitOps tests with Argo CD's own health code.
	go -C test/gitops test -vet=off -count=1 -argocd=$(abspath $(TOOLS)/argocd) $(TEST_FLAGS)

.PHONY: test-release
test-release: control-plane build $(RELEASE_TOOLS) $(TOOLS)/kubectl-krew ## Release to a local registry, install from it and run the image. Needs root, buildah and docker-registry.
	go mod download && go -C notifier mod download
	go -C test/install test -vet=off -count=1 -timeout=60m -v -run TestRelease -release=$(RELEASE_GO) $(TEST_FLAGS)

.PHONY: test-browser
test-browser: control-plane build $(BROWSER_MODULES) ## Run all checks of the web page in Chromium, and write the screenshots of the docs.
	CI=true go -C test/browser test -vet=off -count=1 -timeout=20m -v -full $(TEST_FLAGS)

.PHONY: test-simulation
test-simulation: ## Play 100,000 schedules of faults against the decision; make test plays 5,000.
	go test -vet=off -count=1 -timeout=60m -run 'TestSimulation$$' ./internal/outbox -schedules=100000

.PHONY: test-rules
test-rules: ## Take each rule of the decision out in turn, and require the simulation to fail.
	go test -vet=off -count=1 -timeout=30m -run TestSimulationNeedsEachRule ./internal/outbox -remove-rules -v

.PHONY: fuzz
fuzz: ## Give each fuzz target FUZZTIME of what agents, card servers and token endpoints may answer.
	hack/fuzz.sh $(FUZZTIME)

.PHONY: test-faults
test-faults: control-plane build ## Run all fault plans: crashes, distorted views, replicas, agents' faults, power loss.
	go -C test/faults test -vet=off -count=1 -timeout=40m -full

.PHONY: test-bucket
test-bucket: control-plane build build-notifier $(TOOLS)/weed ## Run the tests of results in a bucket, with SeaweedFS as the S3 server.
	go -C test/bucket test -vet=off -count=1 -timeout=20m -v -weed=$(abspath $(TOOLS)/weed) $(TEST_FLAGS)

# BENCH_FLAGS are passed to the benchmarks; -help lists them.
BENCH_FLAGS ?=

.PHONY: bench
bench: control-plane build ## Measure throughput, latency, and the writes and Reconcile passes of a Delegation.
	go run ./test/bench $(BENCH_FLAGS) throughput

.PHONY: bench-crowd
bench-crowd: control-plane build ## Measure the latency of a new message while another namespace keeps the manager busy.
	go run ./test/bench $(BENCH_FLAGS) crowd

.PHONY: bench-scale
bench-scale: control-plane build ## Measure time and memory of a start with 100,000 finished Delegations.
	go run ./test/bench $(BENCH_FLAGS) scale

.PHONY: bench-limit
bench-limit: control-plane build ## Measure how busy the places of maxActiveTasks are kept.
	go run ./test/bench $(BENCH_FLAGS) limit

.PHONY: bench-proxy
bench-proxy: build ## Measure an agent with and without the deduplicating proxy.
	go run ./test/bench $(BENCH_FLAGS) proxy

.PHONY: audit
audit: $(AUDIT_TOOLS) ## Build all programs with the Go of releases, and check them for known vulnerabilities.
	GOTOOLCHAIN=$(RELEASE_GO) $(MAKE) --no-print-directory build build-notifier BIN=dist/audit/bin
	hack/audit.sh $(TOOLS) dist/audit

.PHONY: model
model: ## Check the model of the protocol with spin (Debian package spin).
	docs/model/check.sh

##@ Interoperability

INTEROP_JS := test/interop/js
INTEROP_MODULES := $(INTEROP_JS)/node_modules/.package-lock.json

.PHONY: interop-deps
interop-deps: $(if $(shell command -v npm),$(INTEROP_MODULES),interop-without-npm) ## Build and install the foreign agents of test/interop.
	go build -o $(BIN)/interop-goagent ./test/interop/goagent

# npm writes this file last, as its own record of what it installed.
%/node_modules/.package-lock.json: %/package.json %/package-lock.json %/.npmrc
	npm ci --prefix $*
	@touch $@

.PHONY: interop-without-npm
interop-without-npm:
	@echo "npm is missing: the tests with JavaScript agents fail without it; install Node.js 20 or newer with npm"

# The frameworks of examples/ need Node.js 24. If the one in PATH is older, conda-forge's is used.
NODE_DIR := $(BIN)/conda-forge-node
EXAMPLES_NODE := $(if $(shell node -p 'parseInt(process.versions.node) >= 24 || ""' 2>/dev/null),,$(NODE_DIR)/bin/node)
EXAMPLES_MODULES := $(patsubst %/package.json,%/node_modules/.package-lock.json,$(wildcard examples/*/package.json))

$(NODE_DIR)/bin/node:
	micromamba create --yes --quiet --prefix $(abspath $(NODE_DIR)) --override-channels --channel conda-forge nodejs=24.16.0

$(EXAMPLES_MODULES): | $(EXAMPLES_NODE)
examples interop interop-frameworks: export PATH := $(if $(EXAMPLES_NODE),$(abspath $(NODE_DIR))/bin:)$(PATH)

.PHONY: examples
examples: $(EXAMPLES_NODE) $(EXAMPLES_MODULES) ## Install the agents of examples/, and Node.js 24 if it is missing.

# The program of docs/python.md runs with this Python.
PYTHON_DIR := $(BIN)/conda-forge-python

$(PYTHON_DIR)/bin/python3:
	micromamba create --yes --quiet --prefix $(abspath $(PYTHON_DIR)) --override-channels --channel conda-forge python=3.12 python-kubernetes=35.0.0

# INTEROP_FLAGS= compares the tables with what the tests see, instead of writing them.
INTEROP_FLAGS ?= -update

.PHONY: interop
interop: interop-frameworks $(INTEROP_MODULES) interop-deps ## Run the operator against other SDKs and frameworks, and write the tables of docs/agents.md and docs/frameworks.md.
	go -C test/interop test -count=1 . $(INTEROP_FLAGS)

.PHONY: interop-frameworks
interop-frameworks: examples control-plane build $(HELM) $(PYTHON_DIR)/bin/python3 ## Run only the frameworks of make interop, and the pages that use them.
	go -C test/interop test -vet=off -count=1 -timeout=20m -run 'TestFrameworks|TestFirstAgent' -frameworks $(INTEROP_FLAGS) $(TEST_FLAGS)

##@ Build

.PHONY: build
build: ## Build all programs of cmd/ into bin/.
	go build -o $(BIN)/ ./cmd/...

.PHONY: build-notifier
build-notifier: ## Build bin/notifier.
	go -C notifier build -o $(abspath $(BIN))/ .

.PHONY: chart
chart: manifests $(HELM) ## Write the chart as a package into dist.
	$(HELM) package $(CHART) --destination dist

.PHONY: build-installer
build-installer: manifests $(KUSTOMIZE) ## Write dist/install.yaml, with the manager's image IMG.
	@mkdir -p dist
	$(KUSTOMIZE) build config/default $(if $(IMG),| sed 's|image: ghcr.io/.*|image: $(IMG)|') > dist/install.yaml

.PHONY: release
release: $(RELEASE_TOOLS) ## Publish images and chart of TAG to REGISTRY, and write dist/release. See hack/release.sh.
	GOTOOLCHAIN=$(RELEASE_GO) hack/release.sh "$$TAG"

##@ Local cluster

.PHONY: control-plane
control-plane: ## Link etcd, kube-apiserver, kube-controller-manager and kubectl into bin/k8s.
	@hack/control-plane.sh

.PHONY: cluster-up
cluster-up: control-plane ## Start the local control plane and write .local/kubeconfig.
	@go run ./hack/cluster up

.PHONY: cluster-down
cluster-down: ## Stop the local control plane and remove its data.
	@go run ./hack/cluster down

.PHONY: install
install: manifests $(KUSTOMIZE) ## Install the CRDs into the cluster of the current kubeconfig.
	$(KUSTOMIZE) build config/crd | $(KUBECTL) apply --server-side -f -

.PHONY: demo
demo: control-plane ## Play the worked example against the local control plane.
	go build -o $(BIN)/ ./cmd/manager ./cmd/finance-agent ./cmd/kubectl-delegation
	@go run ./hack/demo up

.PHONY: demo-ui
demo-ui: ## Print a new address of the demo's web page.
	@go run ./hack/demo ui

.PHONY: demo-down
demo-down: ## Stop what the demo started.
	@go run ./hack/demo down

##@ Tools

.PHONY: tools
tools: $(CONTROLLER_GEN) $(CRD_REF_DOCS) $(GOLANGCI_LINT) $(HELM) $(KUSTOMIZE) ## Build all tools into bin/tools.

# controller-gen writes its version into what it generates.
$(CONTROLLER_GEN): TOOL_LDFLAGS := -X sigs.k8s.io/controller-tools/pkg/version.version=$(CONTROLLER_GEN_VERSION)

# The vulnerability database's module has the tool that makes an index of it.
$(TOOLS)/indexdb: hack/tools/vulndb/go.mod hack/tools/vulndb/go.sum
	@mkdir -p $(@D)
	@hack/heartbeat.sh "building indexdb" go -C hack/tools/vulndb build -buildvcs=false -ldflags '-s -w' -o $(abspath $@) tool

# conda-forge has the largest tools ready. Where micromamba is missing they are built, like the others.
$(HELM): CONDA_PACKAGE := kubernetes-helm=4.2.0
$(GOLANGCI_LINT): CONDA_PACKAGE := golangci-lint=2.12.2
$(KUSTOMIZE): CONDA_PACKAGE := kustomize=5.8.1

# These tools come from conda-forge only.
$(TOOLS)/actionlint: CONDA_PACKAGE := actionlint=1.7.12
$(TOOLS)/argocd: CONDA_PACKAGE := argocd-cli=3.4.3
$(TOOLS)/cosign: CONDA_PACKAGE := cosign=2.6.0
$(TOOLS)/goreleaser: CONDA_PACKAGE := goreleaser=2.11.2
$(TOOLS)/shellcheck: CONDA_PACKAGE := shellcheck=0.11.0
$(TOOLS)/syft: CONDA_PACKAGE := syft=1.44.0
$(TOOLS)/weed: CONDA_PACKAGE := seaweedfs=4.18
$(TOOLS)/yq: CONDA_PACKAGE := go-yq=4.53.2

$(addprefix $(TOOLS)/,actionlint argocd cosign goreleaser shellcheck syft weed yq): $(TOOLS)/%:
	micromamba create --yes --quiet --prefix $(abspath $(BIN)/conda-forge-$*) --override-channels --channel conda-forge $(CONDA_PACKAGE)
	@mkdir -p $(@D) && ln -sf ../conda-forge-$*/bin/$* $@

$(TOOLS)/kubectl-krew:
	GOBIN=$(abspath $(@D)) go install sigs.k8s.io/krew/cmd/krew@v0.4.3
	mv $(@D)/krew $@

$(TOOLS)/%: hack/tools/%/go.mod hack/tools/%/go.sum
	@mkdir -p $(@D)
	@if [[ -n "$(CONDA_PACKAGE)" ]] && micromamba create --yes --quiet --prefix $(abspath $(BIN)/conda-forge-$*) \
			--override-channels --channel conda-forge $(CONDA_PACKAGE) &>/dev/null; then \
		ln -sf ../conda-forge-$*/bin/$* $@; \
	else \
		hack/heartbeat.sh "building $*" go -C hack/tools/$* build -buildvcs=false -ldflags '-s -w $(TOOL_LDFLAGS)' -o $(abspath $@) tool; \
	fi
