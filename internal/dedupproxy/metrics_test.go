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
	page, err := os.ReadFile("../../docs/operate/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	documented := regexp.MustCompile(`a2a_dedup_\w+`).FindAllString(string(page), -1)

	registered := describeMetrics()

	for _, name := range documented {
		if !strings.Contains(registered, `"`+name+`"`) {
			t.Errorf("the documentation names the metric %s, which the proxy doesn't register", name)
		}
	}
}

// describeMetrics returns the descriptions of all metrics, including the vectors that have no series yet.
func describeMetrics() string {
	registry := prometheus.NewRegistry()
	newMetrics(registry)

	descriptions := make(chan *prometheus.Desc, 100)
	registry.Describe(descriptions)
	close(descriptions)

	var text strings.Builder
	for description := range descriptions {
		text.WriteString(description.String())
	}
	return text.String()
}
