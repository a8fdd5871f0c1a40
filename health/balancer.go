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

var balancerType = Type{Kind: KindBalancer, Keys: []string{"url", "ca_file", "server_name"}, SettingsHint: "url",
	Level: IsAlive, Fall: 3, Rise: 2, Source: FromService, NewCheck: newBalancerCheck,
	Parse: func(t *schema.Table, s *Spec, _ string) {
		parseURLAndTLS(t, s, "http://127.0.0.1/jk-status")
	}}

// newBalancerCheck builds a probe that asks a web server whether the members of its balancers can serve. One that answers,
// but has nobody behind it, is of no use to clients.
func newBalancerCheck(s Spec, _ UnitStateFunc) CheckFunc {
	return func(ctx context.Context) Observation {
		var requestErr error
		members, err := httpd.Members(ctx, s.URL, func(req *http.Request) (*http.Response, error) {
			setBasicAuthFromURL(req)
			resp, err := s.roundTrip(req)
			requestErr = err
			return resp, err
		}, s.roundTrip)
		if requestErr != nil {
			return s.classifyRequestError(requestErr)
		}
		if isTimeout(err) { // in the middle of the page
			return classifyError(err)
		}
		if errors.Is(err, httpd.ErrRefused) { // httpd answers, and clients need no login
			return Observation{Outcome: Warn, Detail: err.Error(), Broken: true}
		}
		if err != nil {
			return observef(Wrong, "%v", err)
		}
		return classifyMembers(members)
	}
}

// classifyMembers fails a web server if one of its balancers has no member that could take a request. It warns of each
// member in error.
func classifyMembers(all []httpd.Member) Observation {
	var balancers, problems []string
	hasActiveMember, active := map[string]bool{}, 0
	for _, m := range all {
		if !slices.Contains(balancers, m.Balancer) {
			balancers = append(balancers, m.Balancer)
		}
		switch {
		case m.State == httpd.Error:
			problems = append(problems, m.Name+" of "+m.Balancer+" is in error")
		case m.State == httpd.Busy:
			problems = append(problems, m.Name+" of "+m.Balancer+" has no free connection")
		case m.Activation == httpd.Active:
			hasActiveMember[m.Balancer] = true
			active++
		}
	}
	for _, b := range balancers {
		if !hasActiveMember[b] {
			return observef(Wrong, "balancer %s has no member that could serve: %s", b,
				cmp.Or(strings.Join(problems, ", "), "all are disabled"))
		}
	}
	switch {
	case len(balancers) == 0:
		return observef(Wrong, "the web server has no balancer with members")
	case len(problems) > 0:
		return observef(Warn, "%s", strings.Join(problems, ", "))
	}
	return observef(Pass, "%d members can serve", active)
}
