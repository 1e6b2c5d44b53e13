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
	readYAML(t, "rules_test.yaml", &file)

	fires := map[string]bool{}
	isSilent := map[string]bool{}
	for _, scenario := range file.Tests {
		for _, check := range scenario.Alerts {
			if len(check.Expected) > 0 {
				fires[check.Alertname] = true
			} else {
				isSilent[check.Alertname] = true
			}
		}
	}

	for _, alert := range readAlerts(t) {
		if !fires[alert.Alert] {
			t.Errorf("%s: rules_test.yaml needs a time at which it fires", alert.Alert)
		}
		if !isSilent[alert.Alert] {
			t.Errorf("%s: rules_test.yaml needs a time at which it doesn't fire", alert.Alert)
		}
	}
}

func TestAlertsUseKnownMetrics(t *testing.T) {
	known := readMetrics(t)

	for _, alert := range readAlerts(t) {
		requireKnownMetrics(t, known, alert.Alert, alert.Expr)
	}
}

func TestDashboardPanelsHaveATitleAUniqueIDAndAQuery(t *testing.T) {
	ids := map[int]bool{}
	for _, p := range readPanels(t) {
		if p.Title == "" {
			t.Errorf("panel %d has no title", p.ID)
		}
		if p.Type != "row" && len(p.Targets) == 0 {
			t.Errorf("panel %q has no query", p.Title)
		}
		if ids[p.ID] {
			t.Errorf("panel %q repeats the id %d", p.Title, p.ID)
		}
		ids[p.ID] = true
	}
}

func TestDashboardUsesKnownMetrics(t *testing.T) {
	known := readMetrics(t)

	for _, p := range readPanels(t) {
		for _, target := range p.Targets {
			requireKnownMetrics(t, known, p.Title, target.Expr)
		}
	}
}

func TestDashboardQueriesAreValid(t *testing.T) {
	grafanaVariables := strings.NewReplacer(
		"$__rate_interval", "5m",
		"$__range", "1h",
		"$namespace", ".*",
		"$agent_namespace", ".*",
		"$agent", ".*",
	)
	var queries []rule
	for _, p := range readPanels(t) {
		for _, target := range p.Targets {
			queries = append(queries, rule{Alert: fmt.Sprintf("Query%d", len(queries)), Expr: grafanaVariables.Replace(target.Expr)})
		}
	}

	runPromtool(t, queries, "check", "rules", "rules.yaml")
}

func TestEachAlertHasARunbook(t *testing.T) {
	const document = "https://github.com/delegation-dev/delegation-operator/blob/main/docs/troubleshooting.md#"
	anchors := readAnchors(t, "../../../docs/troubleshooting.md")

	for _, alert := range readAlerts(t) {
		url := alert.Annotations["runbook_url"]
		anchor, inDocument := strings.CutPrefix(url, document)
		if !inDocument || !anchors[anchor] {
			t.Errorf("%s: runbook_url = %q, want a section of docs/troubleshooting.md", alert.Alert, url)
		}
		if alert.Annotations["summary"] == "" {
			t.Errorf("%s has no summary", alert.Alert)
		}
		if alert.Labels["severity"] == "" {
			t.Errorf("%s has no severity", alert.Alert)
		}
	}
}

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

type panel struct {
	ID      int    `json:"id"`
	Type    string `json:"type"`
	Title   string `json:"title"`
	Targets []struct {
		Expr string `json:"expr"`
	} `json:"targets"`
}

var (
	heading   = regexp.MustCompile("(?m)^#+ (.+)$")
	metricRow = regexp.MustCompile("(?m)^\\| `([a-z0-9_]+)` \\| ([a-z]+) \\|")
	ownMetric = regexp.MustCompile(`\ba2a_[a-z0-9_]+`)
)

func readAlerts(t *testing.T) []rule {
	t.Helper()
	var file struct {
		Spec struct {
			Groups []group `json:"groups"`
		} `json:"spec"`
	}
	readYAML(t, "../../../config/prometheus/rules.yaml", &file)

	var alerts []rule
	for _, g := range file.Spec.Groups {
		alerts = append(alerts, g.Rules...)
	}
	if len(alerts) == 0 {
		t.Fatal("there are no alerts")
	}
	return alerts
}

func readPanels(t *testing.T) []panel {
	t.Helper()
	var dashboard struct {
		UID    string  `json:"uid"`
		Panels []panel `json:"panels"`
	}
	if err := json.Unmarshal(readFile(t, "../../../examples/grafana/dashboard.json"), &dashboard); err != nil {
		t.Fatal(err)
	}

	if dashboard.UID == "" {
		t.Fatal("the dashboard has no uid")
	}
	if len(dashboard.Panels) == 0 {
		t.Fatal("the dashboard has no panels")
	}
	return dashboard.Panels
}

// readMetrics returns the metrics of docs/operate/metrics.md, which other tests compare with what the programs export.
func readMetrics(t *testing.T) map[string]bool {
	t.Helper()
	page := string(readFile(t, "../../../docs/operate/metrics.md"))

	names := map[string]bool{}
	for _, row := range metricRow.FindAllStringSubmatch(page, -1) {
		name := row[1]
		kind := row[2]

		names[name] = true
		if kind == "histogram" {
			names[name+"_bucket"] = true
			names[name+"_sum"] = true
			names[name+"_count"] = true
		}
	}
	return names
}

// readAnchors returns the URL fragments of a page's headings.
func readAnchors(t *testing.T, path string) map[string]bool {
	t.Helper()
	anchors := map[string]bool{}
	for _, match := range heading.FindAllStringSubmatch(string(readFile(t, path)), -1) {
		anchors[strings.ReplaceAll(strings.ToLower(match[1]), " ", "-")] = true
	}
	return anchors
}

func requireKnownMetrics(t *testing.T, known map[string]bool, where, expr string) {
	t.Helper()
	for _, name := range ownMetric.FindAllString(expr, -1) {
		if !known[name] {
			t.Errorf("%s: docs/operate/metrics.md has no metric %q", where, name)
		}
	}
}

// runPromtool runs promtool beside the rules, as rules.yaml, and the scenarios of rules_test.yaml.
func runPromtool(t *testing.T, rules []rule, args ...string) {
	t.Helper()
	promtool, err := exec.LookPath("promtool")
	if err != nil {
		need.Installed(t, errors.New("promtool is missing: apt-get install prometheus"))
	}

	dir := t.TempDir()
	ruleFile, err := yaml.Marshal(map[string][]group{"groups": {{Name: "test", Rules: rules}}})
	if err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string][]byte{"rules.yaml": ruleFile, "rules_test.yaml": readFile(t, "rules_test.yaml")} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}

	cmd := exec.CommandContext(t.Context(), promtool, args...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("promtool %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

func readYAML(t *testing.T, path string, into any) {
	t.Helper()
	if err := yaml.Unmarshal(readFile(t, path), into); err != nil {
		t.Fatalf("%s: %v", path, err)
	}
}

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return data
}
