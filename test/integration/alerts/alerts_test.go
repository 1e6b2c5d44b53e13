// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package alerts tests the alerts and the dashboard with promtool.
package alerts

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/delegation-dev/delegation-operator/test/util/need"
)

// rule is one alert of the PrometheusRule, or a query of the dashboard under a made-up name.
type rule struct {
	Alert       string            `json:"alert"`
	Expr        string            `json:"expr"`
	For         string            `json:"for,omitempty"`
	Labels      map[string]string `json:"labels,omitempty"`
	Annotations map[string]string `json:"annotations,omitempty"`
}

type group struct {
	Name  string `json:"name"`
	Rules []rule `json:"rules"`
}

func readFile(t *testing.T, path string, into any) {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := yaml.Unmarshal(data, into); err != nil {
		t.Fatalf("%s: %v", path, err)
	}
}

func readAlerts(t *testing.T) []rule {
	t.Helper()
	var file struct {
		Spec struct {
			Groups []group `json:"groups"`
		} `json:"spec"`
	}
	readFile(t, "../../../config/prometheus/rules.yaml", &file)
	var alerts []rule
	for _, g := range file.Spec.Groups {
		alerts = append(alerts, g.Rules...)
	}
	if len(alerts) == 0 {
		t.Fatal("there are no alerts")
	}
	return alerts
}

// runPromtool runs promtool beside the rules, as rules.yaml, and the scenarios of rules_test.yaml.
func runPromtool(t *testing.T, rules []rule, args ...string) {
	t.Helper()
	promtool, err := exec.LookPath("promtool")
	if err != nil {
		need.Installed(t, errors.New("promtool is missing: apt-get install prometheus"))
	}
	file, err := yaml.Marshal(map[string][]group{"groups": {{Name: "test", Rules: rules}}})
	if err != nil {
		t.Fatal(err)
	}
	scenarios, err := os.ReadFile("rules_test.yaml")
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), promtool, args...)
	cmd.Dir = t.TempDir()
	for name, content := range map[string][]byte{"rules.yaml": file, "rules_test.yaml": scenarios} {
		if err := os.WriteFile(filepath.Join(cmd.Dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("promtool %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

func TestAlertsAreValid(t *testing.T) {
	runPromtool(t, readAlerts(t), "check", "rules", "rules.yaml")
}

func TestAlertsFire(t *testing.T) {
	alerts := readAlerts(t)
	for i := range alerts {
		alerts[i].Annotations = nil // promtool would compare each text
	}
	runPromtool(t, alerts, "test", "rules", "rules_test.yaml")
}

func TestEachAlertHasAScenario(t *testing.T) {
	var file struct {
		Tests []struct {
			Alerts []struct {
				Alertname string           `json:"alertname"`
				Expected  []map[string]any `json:"exp_alerts"`
			} `json:"alert_rule_test"`
		} `json:"tests"`
	}
	readFile(t, "rules_test.yaml", &file)
	fires, isSilent := map[string]bool{}, map[string]bool{}
	for _, scenario := range file.Tests {
		for _, a := range scenario.Alerts {
			fires[a.Alertname] = fires[a.Alertname] || len(a.Expected) > 0
			isSilent[a.Alertname] = isSilent[a.Alertname] || len(a.Expected) == 0
		}
	}
	for _, r := range readAlerts(t) {
		if !fires[r.Alert] || !isSilent[r.Alert] {
			t.Errorf("%s: rules_test.yaml needs a time at which it fires, and one at which it doesn't", r.Alert)
		}
	}
}

// readMetrics returns the metrics of docs/operate/metrics.md, which other tests compare with what the programs export.
func readMetrics(t *testing.T) map[string]bool {
	t.Helper()
	text, err := os.ReadFile("../../../docs/operate/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	names := map[string]bool{}
	for _, m := range regexp.MustCompile("(?m)^\\| `([a-z0-9_]+)` \\| ([a-z]+) \\|").FindAllStringSubmatch(string(text), -1) {
		names[m[1]] = true
		if m[2] == "histogram" {
			names[m[1]+"_bucket"], names[m[1]+"_sum"], names[m[1]+"_count"] = true, true, true
		}
	}
	return names
}

var ownMetric = regexp.MustCompile(`\ba2a_[a-z0-9_]+`)

func requireKnownMetrics(t *testing.T, known map[string]bool, where, expr string) {
	t.Helper()
	for _, name := range ownMetric.FindAllString(expr, -1) {
		if !known[name] {
			t.Errorf("%s: docs/operate/metrics.md has no metric %q", where, name)
		}
	}
}

func TestAlertsUseKnownMetrics(t *testing.T) {
	known := readMetrics(t)
	for _, r := range readAlerts(t) {
		requireKnownMetrics(t, known, r.Alert, r.Expr)
	}
}

func TestDashboard(t *testing.T) {
	data, err := os.ReadFile("../../../examples/grafana/dashboard.json")
	if err != nil {
		t.Fatal(err)
	}
	var board struct {
		UID    string `json:"uid"`
		Panels []struct {
			ID      int    `json:"id"`
			Type    string `json:"type"`
			Title   string `json:"title"`
			Targets []struct {
				Expr string `json:"expr"`
			} `json:"targets"`
		} `json:"panels"`
	}
	if err := json.Unmarshal(data, &board); err != nil {
		t.Fatal(err)
	}
	if board.UID == "" || len(board.Panels) == 0 {
		t.Fatal("the dashboard has no uid or no panels")
	}
	// Grafana fills in its variables.
	variables := strings.NewReplacer("$__rate_interval", "5m", "$__range", "1h", "$namespace", ".*", "$agent_namespace", ".*", "$agent", ".*")
	known, ids, queries := readMetrics(t), map[int]bool{}, []rule{}
	for _, p := range board.Panels {
		if p.Title == "" || ids[p.ID] || p.Type != "row" && len(p.Targets) == 0 {
			t.Errorf("panel %d %q has no title, no id of its own or no query", p.ID, p.Title)
		}
		ids[p.ID] = true
		for _, target := range p.Targets {
			requireKnownMetrics(t, known, p.Title, target.Expr)
			queries = append(queries, rule{Alert: fmt.Sprintf("Query%d", len(queries)), Expr: variables.Replace(target.Expr)})
		}
	}
	runPromtool(t, queries, "check", "rules", "rules.yaml")
}

func TestEachAlertHasARunbook(t *testing.T) {
	const document = "https://github.com/delegation-dev/delegation-operator/blob/main/docs/troubleshooting.md#"
	text, err := os.ReadFile("../../../docs/troubleshooting.md")
	if err != nil {
		t.Fatal(err)
	}
	anchors := map[string]bool{}
	for _, m := range regexp.MustCompile("(?m)^#+ (.+)$").FindAllStringSubmatch(string(text), -1) {
		anchors[strings.ReplaceAll(strings.ToLower(m[1]), " ", "-")] = true
	}
	for _, r := range readAlerts(t) {
		anchor, isOurs := strings.CutPrefix(r.Annotations["runbook_url"], document)
		if !isOurs || !anchors[anchor] || r.Annotations["summary"] == "" || r.Labels["severity"] == "" {
			t.Errorf("%s: no summary, severity or section %q", r.Alert, r.Annotations["runbook_url"])
		}
	}
}
