package metrics

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"hacluster/health"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"hacluster/test/report"
)

var rewrite = flag.Bool("rewrite", false, "write the table of the metrics into the manual")

// scrapeFixture returns the raw and the parsed metrics of a healthy cluster to which change was applied.
func scrapeFixture(t *testing.T, change func(*fixture)) ([]byte, map[string]*dto.MetricFamily) {
	t.Helper()
	w := newFixture()
	change(w)
	srv := w.newServer("n1")
	srv.ObserveProbe("web", "tomcat", health.Result{Probe: "http", Latency: 3 * time.Millisecond})
	text := srv.text.get()
	parser := expfmt.NewTextParser(model.LegacyValidation)
	all, err := parser.TextToMetricFamilies(bytes.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	return text, all
}

func TestMetricsFollowConventions(t *testing.T) {
	text, all := scrapeFixture(t, withOutage)
	problems, err := promlint.New(bytes.NewReader(text)).Lint()
	if err != nil || len(problems) > 0 || len(all) < 20 {
		t.Errorf("%d metrics, %v, %v", len(all), err, problems)
	}
}

func TestMetricsOfHealthyCluster(t *testing.T) {
	text, _ := scrapeFixture(t, func(*fixture) {})
	for _, want := range []string{
		`had_group_serving{group="web"} 1`,
		`had_group_owner{group="web",node="n1"} 1`,
		`had_group_owner{group="web",node="n2"} 0`,
		`had_group_state{group="web",state="online"} 1`,
		`had_group_down{group="web"} 0`,
		`had_group_availability{availability="up",group="web"} 1`,
		`had_incidents{severity="critical"} 0`,
		`had_group_ready_standbys{group="web"} 1`,
		`had_group_last_change_duration_seconds{group="web"} 0.3`,
		`had_group_owner_changes_total{group="web",planned="false"} 0`,
		`had_resource_state{group="web",health="healthy",resource="tomcat",state="online",symptom="",type="systemd"} 1`,
		`had_probe_duration_seconds_bucket{group="web",probe="http",resource="tomcat",le="0.005"} 1`,
		`had_lease_remaining_seconds 0.3`,
		`had_raft_applied_index 7`,
		`had_raft_voters_alive 3`,
		`had_raft_voters_needed 2`,
		`had_node_up{node="w1",role="witness"} 1`,
		`had_live 1`,
	} {
		if !strings.Contains(string(text), "\n"+want+"\n") {
			t.Errorf("no %s in\n%s", want, text)
		}
	}
}

func TestMetricsOfClusterWideProblems(t *testing.T) {
	for _, c := range []struct {
		metric          string
		healthy, failed float64
		change          func(*fixture)
	}{
		{"had_group_down", 0, 1, withOutage},
		{"had_incidents", 0, 1, withOutage},
		{"had_raft_failure_tolerance", 1, 0, func(w *fixture) { w.status.Quorum.Unreliable = []string{"n2"} }},
	} {
		_, healthy := scrapeFixture(t, func(*fixture) {})
		_, failed := scrapeFixture(t, c.change)
		a, b := healthy[c.metric].Metric[0].Gauge.GetValue(), failed[c.metric].Metric[0].Gauge.GetValue()
		if a != c.healthy || b != c.failed {
			t.Errorf("%s: %v and %v, want %v and %v", c.metric, a, b, c.healthy, c.failed)
		}
	}
}

// withOutage makes the group web down.
func withOutage(w *fixture) {
	w.status.Groups[0].Availability = cluster.Down
	w.status.Groups[0].Mirrors = []api.MirrorStatus{{Directory: "/srv/uploads", Node: "n2", Complete: true, Behind: new(time.Second)}}
	w.status.Incidents = []incident.Description{
		{Code: catalog.GroupDown, Severity: catalog.Critical, Subject: incident.Subject{Group: "web"}},
	}
}

func TestIncidentsAreExportedByLeaderAndByNodeWithoutLeader(t *testing.T) {
	const want = `had_incident{code="group-down",group="web",name="",node="",resource="",severity="critical"} 1`
	for _, c := range []struct {
		stale    bool
		leader   string
		exported bool
	}{{false, "n1", true}, {true, "n2", false}, {true, "", true}} {
		text, _ := scrapeFixture(t, func(w *fixture) {
			withOutage(w)
			w.status.Stale, w.status.Leader = c.stale, c.leader
		})
		if strings.Contains(string(text), want) != c.exported {
			t.Errorf("%+v:\n%s", c, text)
		}
	}
}

func TestFollowerExportsOnlyNodeMetrics(t *testing.T) {
	_, all := scrapeFixture(t, func(w *fixture) { w.status.Stale = true })
	for _, name := range []string{"had_node_up", "had_group_owner", "had_group_down", "had_raft_voters_alive", "had_incidents"} {
		if all[name] != nil {
			t.Errorf("%s is shown without the leader", name)
		}
	}
}

// Run this test with -rewrite to update the manual.
func TestManualListsAllMetrics(t *testing.T) {
	text, all := scrapeFixture(t, withOutage)
	_, own := scrapeFixture(t, func(w *fixture) { w.status.Stale = true })
	var perNode, perCluster strings.Builder
	for _, match := range regexp.MustCompile(`(?m)^# TYPE (\S+) (\S+)`).FindAllStringSubmatch(string(text), -1) {
		name, kind := match[1], match[2]
		section := &perCluster
		if own[name] != nil {
			section = &perNode
		}
		fmt.Fprintf(section, "\n### `%s`\n\n%s\n- Type: %s\n", name, report.WrapParagraph(all[name].GetHelp()), kind)
		var labels []string
		for _, l := range all[name].Metric[0].Label {
			labels = append(labels, "`"+l.GetName()+"`")
		}
		if labels != nil {
			fmt.Fprintf(section, "- Labels: %s\n", strings.Join(labels, ", "))
		}
	}
	const page = "../../../docs/reference/metrics.md"
	report.CheckSection(t, page, "cluster-metrics", perCluster.String()+"\n", *rewrite)
	report.CheckSection(t, page, "node-metrics", perNode.String()+"\n", *rewrite)
}

// A query for a misspelled metric shows nothing, and its alert never fires.
func TestExamplesUseExistingMetrics(t *testing.T) {
	_, all := scrapeFixture(t, withOutage)
	files, err := filepath.Glob("../../../examples/monitoring/*")
	if err != nil || len(files) < 5 {
		t.Fatal(files, err)
	}
	used := 0
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range regexp.MustCompile(`\bhad_[a-z_]+`).FindAllString(string(text), -1) {
			used++
			if all[name] == nil && all[strings.TrimSuffix(name, "_bucket")] == nil {
				t.Errorf("%s: there is no metric %s", file, name)
			}
		}
	}
	if used < 20 {
		t.Errorf("only %d uses were found", used)
	}
}
