package health

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"hacluster/internal/app/httpd"
	"hacluster/internal/base/schema"
)

// KindBalancer reads the state of the load balancer members from the status page of Apache httpd.
const KindBalancer Kind = "balancer"

var balancerType = Type{
	Kind:   KindBalancer,
	Source: FromService,
	Keys: []schema.Key{
		{Name: "url", Type: schema.NonEmptyString, Required: true, Example: `"https://127.0.0.1/jk-status"`,
			Doc: "URL of the mod_jk status worker or mod_proxy balancer-manager."},
		caFileKey,
		serverNameKey,
		verifyCertificateKey,
		certFileKey,
		keyFileKey,
	},
	SettingsHint: "url",
	Level:        IsAlive,
	Fall:         3,
	Rise:         2,
	Parse:        parseBalancer,
	NewCheck:     newBalancerCheck,
}

func parseBalancer(t *schema.Table, s *Spec, _ string) {
	parseURLAndTLS(t, s, "http://127.0.0.1/jk-status")
}

// newBalancerCheck returns a check that reads the status page at s.URL. A web server that responds but has no
// working backend is of no use to clients, so it fails the check.
func newBalancerCheck(s Spec, _ UnitStateFunc) CheckFunc {
	return func(ctx context.Context) (obs Observation) {
		var page Page
		defer func() { obs.Page = page }()
		send := func(req *http.Request) (*http.Response, error) { return s.roundTrip(req, &page) }
		var requestErr error
		sendWithLogin := func(req *http.Request) (*http.Response, error) {
			setBasicAuthFromURL(req)
			resp, err := send(req)
			requestErr = err
			return resp, err
		}
		members, err := httpd.FetchMembers(ctx, s.URL, sendWithLogin, send)
		if requestErr != nil {
			return s.classifyRequestError(requestErr)
		}
		if isTimeout(err) { // The timeout occurred while reading the page.
			return classifyError(err)
		}
		if errors.Is(err, httpd.ErrAccessDenied) { // Only the probe's login failed, and clients need none.
			return Observation{Outcome: Warn, Detail: err.Error(), Broken: true}
		}
		if err != nil {
			return observef(Wrong, "%v", err)
		}
		return classifyMembers(members)
	}
}

// classifyMembers fails the check if any balancer has no member that can take a request. Otherwise it warns
// about members that are busy or in error.
func classifyMembers(all []httpd.Member) Observation {
	var balancers, problems []string
	hasActiveMember := map[string]bool{}
	active := 0
	for _, m := range all {
		if !slices.Contains(balancers, m.Balancer) {
			balancers = append(balancers, m.Balancer)
		}
		switch {
		case m.State == httpd.Error:
			problems = append(problems, m.Name+" in balancer "+m.Balancer+" is in the error state")
		case m.State == httpd.Busy:
			problems = append(problems, m.Name+" in balancer "+m.Balancer+" has no free connections")
		case m.Activation == httpd.Active:
			hasActiveMember[m.Balancer] = true
			active++
		}
	}
	for _, b := range balancers {
		if !hasActiveMember[b] {
			return observef(Wrong, "balancer %s has no available members: %s", b,
				cmp.Or(strings.Join(problems, ", "), "all members are disabled"))
		}
	}
	switch {
	case len(balancers) == 0:
		return observef(Wrong, "the status page lists no balancer with members")
	case len(problems) > 0:
		return observef(Warn, "%s", strings.Join(problems, ", "))
	}
	return observef(Pass, "%d balancer members are available", active)
}
