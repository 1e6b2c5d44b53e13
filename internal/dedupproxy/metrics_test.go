// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

func TestDocumentedProxyMetricsExist(t *testing.T) {
	registry, descriptions := prometheus.NewRegistry(), make(chan *prometheus.Desc, 100)
	newMetrics(registry)
	registry.Describe(descriptions)
	close(descriptions)
	registered := ""
	for d := range descriptions {
		registered += d.String()
	}
	page, err := os.ReadFile("../../docs/operate/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range regexp.MustCompile(`a2a_dedup_\w+`).FindAllString(string(page), -1) {
		if !strings.Contains(registered, `"`+name+`"`) {
			t.Errorf("the proxy has no metric %s", name)
		}
	}
}
