package drift

import (
	"context"
	"fmt"
	"strings"
	"testing"
)

// newPairWithProperties returns a standby whose properties file differs from the owner's in the last of its values.
func newPairWithProperties(t testing.TB, count int) (standby *node, queries *recordingCluster) {
	owner, standby := newPair(t, testFiles)
	var text strings.Builder
	for i := range count {
		fmt.Fprintf(&text, "message.%05d=%s\n", i, strings.Repeat("Your order has been sent. ", 3))
	}
	owner.write(t, "conf/messages.properties", text.String()+"color=red\n")
	standby.write(t, "conf/messages.properties", text.String()+"color=blue\n")
	queries = &recordingCluster{node: standby}
	standby.detector.cfg.Cluster = queries
	return standby, queries
}

// recordingCluster counts the values that the other member has redacted.
type recordingCluster struct {
	*node
	displayed int
}

func (c *recordingCluster) QueryFiles(ctx context.Context, to string, req Request) (Response, error) {
	resp, err := c.node.QueryFiles(ctx, to, req)
	for _, e := range resp.Entries {
		if e.Display != "" {
			c.displayed++
		}
	}
	return resp, err
}

func TestOnlyReportedValuesAreRedacted(t *testing.T) {
	standby, queries := newPairWithProperties(t, 200)
	got := standby.detector.Compare(t.Context(), "idm", "n1").Differences
	if len(got) != 1 || got[0].Key != "color" || got[0].NodeValue == "" || got[0].OwnerValue == "" || queries.displayed != 1 {
		t.Errorf("the owner has redacted %d values for the differences %+v", queries.displayed, got)
	}
}

func BenchmarkCompareProperties(b *testing.B) {
	for _, count := range []int{990, 9900} {
		b.Run(fmt.Sprint(count), func(b *testing.B) {
			standby, _ := newPairWithProperties(b, count)
			b.ReportAllocs()
			for b.Loop() {
				if got := standby.detector.Compare(b.Context(), "idm", "n1").Differences; len(got) != 1 || got[0].Key != "color" {
					b.Errorf("the differences are %+v", got)
				}
			}
		})
	}
}
