package console

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"hacluster/internal/base/localsock"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
)

func TestDraftIsRejectedLikeAPIRequest(t *testing.T) {
	s := newFixture(t, "n1")
	s.backend.SetConfig("name = 'idm'\n")
	var writes atomic.Int32
	s.backend.OnWrite = func(*apitest.Backend, api.Request) (api.Reply, error) {
		writes.Add(1)
		return api.Reply{}, nil
	}

	for name, c := range map[string]struct {
		role localsock.Role
		body string
		want int
	}{
		"a valid draft":       {localsock.Admin, `{"config":"name='idm'"}`, http.StatusOK},
		"a misspelled field":  {localsock.Admin, `{"config":"name='idm'","dryrun":true}`, http.StatusBadRequest},
		"trailing data":       {localsock.Admin, `{"config":"name='idm'"}{"dry_run":true}`, http.StatusBadRequest},
		"too large":           {localsock.Admin, `{"config":"` + strings.Repeat("a", api.MaxBody), http.StatusRequestEntityTooLarge},
		"a viewer's body":     {localsock.Viewer, "not JSON", http.StatusForbidden},
		"an operator's draft": {localsock.Operator, `{"config":"name='idm'"}`, http.StatusForbidden},
	} {
		browser := s.browser(t)
		s.call(t, browser, "POST", "/session", s.link(t, localCaller(c.role)))
		code, text := s.call(t, browser, "POST", "/config/1", c.body)
		if isApplied := writes.Swap(0) > 0; code != c.want || isApplied != (c.want == http.StatusOK) {
			t.Errorf("%s: status %d, applied %v: %s", name, code, isApplied, text)
		}
	}
}
