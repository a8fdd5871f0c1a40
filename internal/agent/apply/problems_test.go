package apply

import (
	"slices"
	"strings"
	"testing"

	"hacluster/internal/config"
	"hacluster/internal/manage/api"
)

// The editor of the web console marks these lines.
func TestProblemsHaveLines(t *testing.T) {
	_, err := config.ParseCluster("cluster.toml", []byte("name = \"idm\"\nfirst = 1\n\nsecond = 2\n"), config.Environment{})
	var refusal api.Error
	addProblems(&refusal, err)
	if strings.Join(refusal.Details, "\n") != err.Error() || !slices.Equal(refusal.Lines, []int{2, 4}) {
		t.Errorf("got lines %v for %q", refusal.Lines, refusal.Details)
	}
}
