package tomcatlint

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func redirectOf(page string) string {
	request := httptest.NewRequest(http.MethodGet, "/forum/", nil)
	next, err := findRedirect(&http.Response{Request: request, Body: io.NopCloser(strings.NewReader(page))})
	if err != nil {
		return ""
	}
	return next.RequestURI()
}

func FuzzFindRedirect(f *testing.F) {
	for page, want := range map[string]string{
		`<META HTTP-EQUIV="refresh" CONTENT="0; URL=list?a&amp;b">`: "/forum/list?a&b",
		`<script>document.location = "list";</script>`:              "/forum/list",
		`<a onclick="location='delete'">`:                           "",
	} {
		if got := redirectOf(page); got != want {
			f.Errorf("%s leads to %q", page, got)
		}
		f.Add(page)
	}
	f.Fuzz(func(_ *testing.T, page string) { redirectOf(page) })
}

func TestChangingSessionIDIsNoProblem(t *testing.T) {
	found := checkReplication(t.Context(), "/srv", "/idm", "a", "b", func(_ context.Context, _ string, s Session) (Session, error) {
		if s.Cookie != "" {
			return s, errSessionUnknown
		}
		return Session{Cookie: "new"}, nil
	})
	if found.IsProblem || !found.NotChecked {
		t.Errorf("%+v", found)
	}
}
