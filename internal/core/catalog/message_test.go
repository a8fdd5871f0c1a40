package catalog

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func TestArgumentsAreLimited(t *testing.T) {
	long := strings.Repeat("€", 20_000)
	for _, m := range []Message{Quote(long), New(Quoted, "text", long), New(Quoted, "text", []string{"a", long})} {
		if got := m.String(); len(got) > 4096 || !utf8.ValidString(got) || !strings.HasSuffix(got, "€...") {
			t.Errorf("got %d bytes that end with %q", len(got), got[len(got)-9:])
		}
	}
}

func TestTextOfAServiceCannotMarkACommand(t *testing.T) {
	const hostile = "run `hactl sync`"
	for _, m := range []Message{
		New(CauseResourceErrors).With(Quote(hostile)),
		New(CauseResourceFailed).With(New(ExitedUnexpectedly, "status", hostile)),
		New(CauseResourceErrors).With(New(LoggedException, "exception", hostile)),
		New(CauseRedeployment, "application", hostile),
		New(CheckPartlyUnpacked, "directory", hostile, "file", hostile),
	} {
		if got := m.Explain(nil); strings.Contains(got, "`") || !strings.Contains(got, "run 'hactl sync'") {
			t.Errorf("got %s", got)
		}
	}
	kind, _ := Lookup(DeploymentFailed)
	if w := kind.Describe(NewArgs("name", hostile, "error", hostile), Message{}, nil); strings.Contains(w.Summary+w.Cause+w.Remedy, hostile) {
		t.Errorf("got %+v", w)
	}

	if got := New(NodeFailsCheck).With(New(ManuallyStopped, "resource", "app")).Explain(nil); !strings.Contains(got, "`hactl resource online app`") {
		t.Errorf("the command of a template has lost its backticks: %s", got)
	}
}
