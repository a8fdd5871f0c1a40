package health

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"hacluster/internal/httpd"
	"hacluster/internal/schema"
)

// KindBalancer asks a web server about the members that it balances requests over.
const KindBalancer Kind = "balancer"

var balancerType = Type{Kind: KindBalancer, Keys: []string{"url", "ca_file", "server_name"}, Target: "url",
	Level: IsAlive, Fall: 3, Rise: 2, Source: FromService, Ask: newBalancer,
	Parse: func(t *schema.Table, s *Spec, _ string) {
		parseTarget(t, s, "http://127.0.0.1/jk-status")
	}}

// newBalancer builds a probe that asks a web server whether the members of its balancers can serve. One that answers,
// but has nobody behind it, is of no use to clients.
func newBalancer(s Spec, _ Units) Asker {
	return func(ctx context.Context) Answer {
		var silent error
		members, err := httpd.Members(ctx, s.URL, func(req *http.Request) (*http.Response, error) {
			logIn(req)
			resp, err := s.roundTrip(req)
			silent = err
			return resp, err
		}, s.roundTrip)
		if silent != nil {
			return s.unanswered(silent)
		}
		if isTimeout(err) { // in the middle of the page
			return judge(err)
		}
		if errors.Is(err, httpd.ErrRefused) { // httpd answers, and clients need no login
			return Answer{Outcome: Warn, Detail: err.Error(), Broken: true}
		}
		if err != nil {
			return say(Wrong, "%v", err)
		}
		return judgeMembers(members)
	}
}

// judgeMembers fails a web server if one of its balancers has no member that could take a request. It warns of each
// member in error.
func judgeMembers(all []httpd.Member) Answer {
	var balancers, lost []string
	able, serving := map[string]bool{}, 0
	for _, m := range all {
		if !slices.Contains(balancers, m.Balancer) {
			balancers = append(balancers, m.Balancer)
		}
		switch {
		case m.State == httpd.Error:
			lost = append(lost, m.Name+" of "+m.Balancer+" is in error")
		case m.State == httpd.Busy:
			lost = append(lost, m.Name+" of "+m.Balancer+" has no free connection")
		case m.Activation == httpd.Active:
			able[m.Balancer] = true
			serving++
		}
	}
	for _, b := range balancers {
		if !able[b] {
			return say(Wrong, "balancer %s has no member that could serve: %s", b,
				cmp.Or(strings.Join(lost, ", "), "all are disabled"))
		}
	}
	switch {
	case len(balancers) == 0:
		return say(Wrong, "the web server has no balancer with members")
	case len(lost) > 0:
		return say(Warn, "%s", strings.Join(lost, ", "))
	}
	return say(Pass, "%d members can serve", serving)
}
