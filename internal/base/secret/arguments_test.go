package secret

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

func TestPasswordsInArgumentsAreFound(t *testing.T) {
	for _, args := range [][]string{
		{"-p", "sunshine"}, {"-psunshine"}, {"--password", "sunshine"}, {"--db-pass=sunshine"}, {"-u", "me:sunshine"},
		{"-H", "Authorization: Bearer sunshine"}, {"https://me:sunshine@db/"}, {"https://db/?token=sunshine&a=1"},
		{"-c", "PGPASSWORD='sunshine' psql"}, {"-c", "redis-cli -a sunshine; true"}, {"-o", "user=me,pass=sunshine,ro"},
	} {
		if got := RedactKnown("wrong login sunshine", InArguments(args)); strings.Contains(got, "sunshine") {
			t.Errorf("%q: %s", args, got)
		}
	}
	if got := RedactKnown("usage: x9!kQ2z", InArguments([]string{"up", "x9!kQ2z"})); got != "usage: $arg2" {
		t.Errorf("without a label: %s", got)
	}
}

func TestOrdinaryArgumentsStayReadable(t *testing.T) {
	args := strings.Fields(`status --verbose -p 8080 db1.example.org:5432 10.0.0.5/24 --key /etc/app/1.key C:\App\run.ps1`)
	if found := InArguments(args); len(found) > 0 {
		t.Error(found)
	}
}

func FuzzInArguments(f *testing.F) {
	f.Add("-p", "a'b&c d=e")
	f.Fuzz(func(t *testing.T, label, value string) {
		found := slices.Collect(maps.Values(InArguments([]string{label, "--password", value})))
		if len(value) >= MinRedactLength && !pathPattern.MatchString(value) && !slices.Contains(found, value) {
			t.Errorf("%q is not in %q", value, found)
		}
	})
}
