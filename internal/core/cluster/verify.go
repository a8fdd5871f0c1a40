package cluster

import (
	"maps"
	"slices"
	"strings"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
)

// OutsideResult is what a node has found by sending a group's probes over the network.
type OutsideResult string

const (
	OutsidePassed OutsideResult = "passed"
	// OutsidePending means that there is no result yet.
	OutsidePending OutsideResult = "pending"
	// OutsideFailing means that a probe has stopped passing, but not yet for longer than a tolerated pause.
	OutsideFailing OutsideResult = "failing"
	// OutsideFailed means that a probe that has passed from this node before has been failing for some time.
	OutsideFailed OutsideResult = "failed"
	// OutsideNeverPassed means that no probe has ever passed from this node. The port may be closed on purpose.
	OutsideNeverPassed OutsideResult = "never-passed"
	// OutsideSkipped means that the node could not send the probes, for example because it has no route.
	OutsideSkipped OutsideResult = "skipped"
)

// An Observation is one node's result for one address of a group. It changes only when the result changes, so that an
// idle cluster sends no new reports.
type Observation struct {
	// Node is the node whose own address was checked. It is empty for the service address, which is the virtual IP or
	// the group's verify_url.
	Node     string        `json:"node,omitempty"`
	Result   OutsideResult `json:"result"`
	Endpoint string        `json:"endpoint,omitempty"` // for display: the URL of the service address, or host:port
	// WrongResponse means that one of the failed checks got a response, such as HTTP status 500, so the network works.
	WrongResponse bool `json:"wrong_response,omitempty"`
	// Error and HTTPStatus describe why a check of the service address has failed, has never passed or cannot be sent.
	Error      CheckError `json:"error,omitempty"`
	HTTPStatus uint32     `json:"status,omitempty"`
	// FailedAfter is for how many seconds the service address had been failing when Result became OutsideFailed.
	FailedAfter uint32 `json:"after,omitempty"`
	// Epoch is the epoch of the group in which the service address was checked.
	Epoch uint64 `json:"epoch,omitempty"`
	// IsRecheck means that the service address passed just before the planned move that is on trial, and has not passed
	// since. For the previous owner, which could not check itself, the results of the other nodes count.
	IsRecheck bool `json:"recheck,omitempty"`
	// PassesAll means that every check of the service address passes, and not only the one of Endpoint.
	PassesAll bool `json:"passes_all,omitempty"`
	// Since is when the service address began to pass, in Unix seconds on the observer's clock. It is for display.
	Since uint32 `json:"since,omitempty"`
	// Connects means that the cluster port of Node accepts connections on the network of the virtual IP. A witness checks
	// this while the service address fails, because a cold standby has no service that could prove the path.
	Connects bool `json:"connects,omitempty"`
}

// CheckError is the reason why a check from outside has received no response. It is zero if the reason is unknown.
type CheckError uint32

const (
	CheckTimedOut CheckError = iota + 1
	CheckRefused
	CheckNameNotResolved
	CheckCertificateRejected
)

var checkErrorPhrases = map[CheckError]catalog.Code{
	CheckTimedOut:            catalog.OutsideTimedOut,
	CheckRefused:             catalog.OutsideRefused,
	CheckNameNotResolved:     catalog.OutsideNameNotResolved,
	CheckCertificateRejected: catalog.OutsideCertificateRejected,
}

// describeError returns why the check does not pass, or the zero Message if that is unknown.
func (o Observation) describeError() catalog.Message {
	if o.HTTPStatus != 0 {
		return catalog.New(catalog.OutsideHTTPStatus, "status", o.HTTPStatus)
	}
	return catalog.Message{Code: checkErrorPhrases[o.Error]}
}

// reasonToDoubt returns why a failed check is no evidence against the owner, or the zero Message. A move repairs neither
// DNS nor a certificate, and a firewall may admit the clients but not the other nodes.
func (o Observation) reasonToDoubt(owner GroupReport) catalog.Message {
	switch {
	case o.Error == CheckNameNotResolved, o.Error == CheckCertificateRejected:
		return o.describeError()
	case owner.HasNewClients && !o.WrongResponse:
		return catalog.New(catalog.OutsideClientsConnect)
	}
	return catalog.Message{}
}

// maxFailedAfter limits how far a report, which may come from a witness, can backdate an outage.
const maxFailedAfter = 2 * time.Minute

// An Observer is a reachable node together with its report.
type Observer struct {
	Node   string
	Report *Report
}

// Observers returns the nodes that have made observations, sorted by name. currentReport returns false for a node that
// is unreachable.
func (s State) Observers(currentReport func(node string) (Report, bool)) (observers []Observer) {
	for _, node := range slices.Sorted(maps.Keys(s.Nodes)) {
		if report, ok := currentReport(node); ok && len(report.Outside) > 0 {
			observers = append(observers, Observer{Node: node, Report: new(report)})
		}
	}
	return observers
}

// find returns the observation of a node's own address, or of the service address if node is "".
func (o Observer) find(group, node string) Observation {
	for _, observation := range o.Report.Outside[group] {
		if observation.Node == node {
			return observation
		}
	}
	return Observation{}
}

// HasResult reports whether the observer has completed a check of the service address in an epoch of a group.
func (o Observer) HasResult(group string, epoch uint64) bool {
	observation := o.find(group, "")
	return observation.Epoch == epoch && observation.Result != "" && observation.Result != OutsidePending
}

// IsNeverReached reports whether the checks of a group's hot services at the own address of a node have only ever failed.
func IsNeverReached(group, node string, observers []Observer) bool {
	has := func(result OutsideResult) bool {
		return slices.ContainsFunc(observers, func(o Observer) bool { return o.find(group, node).Result == result })
	}
	return has(OutsideNeverPassed) && !has(OutsidePassed)
}

// reaches reports whether the observer has a working path to a node's own address.
func (o Observer) reaches(group, node string) bool {
	observation := o.find(group, node)
	return observation.Result == OutsidePassed || observation.Connects
}

// hasLostAllNodes reports whether the observer has checked the own addresses of nodes and reaches none of them.
func (o Observer) hasLostAllNodes(group string) bool {
	checked := false
	for _, observation := range o.Report.Outside[group] {
		if observation.Node == "" || observation.Result == OutsideSkipped {
			continue
		}
		if o.reaches(group, observation.Node) {
			return false
		}
		checked = true
	}
	return checked
}

// VerificationState says whether other nodes can use a group through its service address.
type VerificationState string

const (
	Verified    VerificationState = "verified"
	NotVerified VerificationState = "not-verified" // Nothing is known. This is not a failure.
	Unreachable VerificationState = "unreachable"  // The group runs on its owner, but clients cannot use it.
	Doubtful    VerificationState = "doubtful"     // The checks fail, but that does not show an outage that a move could end.
)

// Verification combines what the other nodes have observed about a group (E2).
type Verification struct {
	State VerificationState
	// By lists the nodes whose results decide State.
	By []string
	// Since is the time since which one of these nodes has verified the group without interruption.
	Since time.Time
	// Endpoint is the URL that was checked.
	Endpoint string
	// FailedAfter is how long the checks had been failing before an Unreachable group was reported.
	FailedAfter time.Duration
	// WrongResponse means that an Unreachable group responds with errors. Disputed means that another node reaches it.
	WrongResponse, Disputed bool
	// Why is the reason for NotVerified or Doubtful. For Unreachable, it is the error of a check, if that is known.
	Why catalog.Message
	// CutOff lists the nodes that cannot reach the group because their own network path is broken.
	CutOff []string
	// AwaitsRecheck means that a check which passed before a planned move may yet make the group Unreachable, and
	// FailsRecheck that it has. See Observation.IsRecheck.
	AwaitsRecheck, FailsRecheck bool

	targets      []string // see JustifiesMoveTo
	isIncomplete bool     // results that could show a failure are still missing
}

// Summary states the result for administrators.
func (v Verification) Summary(group string) catalog.Message {
	switch v.State {
	case Verified:
		return catalog.New(catalog.GroupVerified, "group", group, "nodes", v.By, "endpoint", v.Endpoint, "since", v.Since)
	case Doubtful:
		return catalog.New(catalog.GroupChecksFail, "group", group, "nodes", v.By, "endpoint", v.Endpoint).With(v.Why)
	case Unreachable:
		return catalog.New(catalog.GroupNotReached, "group", group, "nodes", v.By, "endpoint", v.Endpoint).With(v.Why)
	}
	return catalog.New(catalog.GroupNotVerified, "group", group).With(v.Why)
}

// WithOpenAlert returns the result for the status and the incidents, in which a reported outage continues until a check
// disproves it. A move or the loss of an observer does not end that outage. Decisions must not use this result.
func (v Verification) WithOpenAlert(group string, s *State) Verification {
	outage, wasReported := s.Incidents.Latest(incident.Key{Code: catalog.GroupUnreachable, Subject: incident.Subject{Group: group}})
	if wasReported && outage.IsActive() && v.isIncomplete {
		return Verification{State: Unreachable, Endpoint: outage.Args["endpoint"]}
	}
	return v
}

// IsReportedUnreachable reports whether an open incident says that the other nodes can no longer use the services of a group on a
// node. Like WithOpenAlert, it is for advice. No placement may depend on it.
func (s *State) IsReportedUnreachable(group, node string) bool {
	return slices.ContainsFunc(s.Incidents.Open, func(in incident.Incident) bool {
		isOnOwner := in.Code == catalog.GroupUnreachable && node == s.Groups[group].Owner
		isOnStandby := in.Cause.Code == catalog.CauseStandbyUnreachable && in.Subject.Node == node
		return in.IsActive() && in.Subject.Group == group && (isOnOwner || isOnStandby)
	})
}

// JustifiesMove reports whether JustifiesMoveTo is true for any node.
func (v Verification) JustifiesMove() bool { return len(v.targets) > 0 }

// JustifiesMoveTo reports whether the group is unreachable, and the evidence is strong enough to try another node.
// That takes the confirmation of a member, or a witness that reaches this node but not the service
// address. The node must not be unreachable itself.
func (v Verification) JustifiesMoveTo(node string) bool { return slices.Contains(v.targets, node) }

// Verify determines whether the clients can reach a group. a is the result of Assess, which knows only what the
// probes on the owner show.
//
// Observers can disagree. The members share the owner's network, so a member that fails while another node succeeds has
// a problem of its own. A witness may be behind a router, like the clients, so its failure counts even if a member
// succeeds, unless it cannot reach any of the nodes either.
func Verify(g GroupPolicy, s *State, a Assessment, reports Reports, observers []Observer) Verification {
	if !g.HasOutsideCheck {
		return notVerified(catalog.VerifyNoCheck)
	}
	if a.Availability == Offline {
		return notVerified(catalog.VerifyNotRunning)
	}
	gs := s.Groups[g.Name]
	byResult := map[OutsideResult][]Observer{}
	for _, o := range observers {
		if observation := o.find(g.Name, ""); observation.Epoch == gs.Epoch {
			byResult[observation.Result] = append(byResult[observation.Result], o)
		}
	}
	passed := byResult[OutsidePassed]

	isRecheck := func(o Observer) bool { return o.find(g.Name, "").IsRecheck }

	var failed, cutOff []Observer
	for _, o := range byResult[OutsideFailed] {
		isWitness := s.Nodes[o.Node].Role == RoleWitness
		switch {
		case !isWitness && hasKnownNetworkProblem(o.Report, g.Name, gs.Owner): // Another incident reports that problem.
		case len(passed) > 0 && (!isWitness || o.hasLostAllNodes(g.Name)):
			cutOff = append(cutOff, o)
		default:
			failed = append(failed, o)
		}
	}

	// A service that is slow, has only just started, or has begun to fail its own probes may explain the failures.
	owner, _ := reports.CurrentReport(a.Node, g.Name)
	isHealthy := a.Availability == Up && owner.Steady && !hasFailingProbe(g, owner)
	switch {
	case len(failed) > 0 && isHealthy:
		first := failed[0].find(g.Name, "")
		doubtful := Verification{State: Doubtful, By: observerNames(failed), Endpoint: first.Endpoint}
		doubtful.Why = first.reasonToDoubt(owner)
		failed = slices.DeleteFunc(failed, func(o Observer) bool { return !o.find(g.Name, "").reasonToDoubt(owner).IsZero() })
		if len(failed) == 0 {
			return doubtful
		}

		gotResponse := func(o Observer) bool { return o.find(g.Name, "").WrongResponse }
		return Verification{State: Unreachable, By: observerNames(failed), Endpoint: failed[0].find(g.Name, "").Endpoint,
			WrongResponse: slices.ContainsFunc(failed, gotResponse), Disputed: len(passed) > 0, Why: failed[0].find(g.Name, "").describeError(),
			FailedAfter:  min(time.Duration(failed[0].find(g.Name, "").FailedAfter)*time.Second, maxFailedAfter),
			FailsRecheck: slices.ContainsFunc(failed, isRecheck), targets: justifiedTargets(g, s, failed, observers)}
	case !a.Availability.IsAvailable():
		return notVerified(catalog.VerifyNotRunning)
	}

	failing := slices.Concat(failed, byResult[OutsideFailing])
	isAwaitingResult := len(failing) > 0 || len(byResult[OutsidePending]) > 0
	hasNoObserver := len(passed)+len(byResult[OutsideNeverPassed])+len(byResult[OutsideFailed]) == 0
	// Just after a start, the previous owner may report its first check before the nodes that saw the outage do.
	isTooEarly := len(passed) == 0 && !owner.Steady

	var v Verification
	switch {
	case len(passed) > 0:
		// A firewall may let the nodes reach different ports. Only those that reach the URL in the status are named. The URL
		// of a witness may be abbreviated.
		endpoint := passed[0].find(g.Name, "").Endpoint
		passed = slices.DeleteFunc(passed, func(o Observer) bool { return !haveSameOrigin(o.find(g.Name, "").Endpoint, endpoint) })
		v = Verification{State: Verified, By: observerNames(passed), Endpoint: endpoint,
			Since: passingSince(g.Name, passed), CutOff: observerNames(cutOff)}
	case len(failing) > 0:
		v = notVerifiedBy(catalog.VerifyFailing, g.Name, failing)
	case isAwaitingResult:
		v = notVerified(catalog.VerifyPending)
	case len(byResult[OutsideFailed]) > 0:
		v = notVerified(catalog.VerifyObserverCutOff, "nodes", observerNames(byResult[OutsideFailed]))
	case g.HasVerifyURL && len(byResult[OutsideNeverPassed])+len(byResult[OutsideSkipped]) > 0:
		v = notVerifiedBy(catalog.VerifyURLFails, g.Name, slices.Concat(byResult[OutsideNeverPassed], byResult[OutsideSkipped]))
	case len(byResult[OutsideNeverPassed]) > 0:
		v = notVerifiedBy(catalog.VerifyNeverPassed, g.Name, byResult[OutsideNeverPassed])
	case len(byResult[OutsideSkipped]) > 0:
		v = notVerified(catalog.VerifySkipped, "nodes", observerNames(byResult[OutsideSkipped]))
	case isTooEarly: // The other nodes begin their checks when they learn that the group is online.
		v = notVerified(catalog.VerifyPending)
	default:
		v = notVerified(catalog.VerifyNoObserver)
	}
	v.AwaitsRecheck = slices.ContainsFunc(slices.Concat(failing, byResult[OutsidePending]), func(o Observer) bool {
		isOutvoted := len(passed) > 0 && s.Nodes[o.Node].Role != RoleWitness
		return isRecheck(o) && !isOutvoted
	})
	v.isIncomplete = isAwaitingResult || hasNoObserver || isTooEarly
	return v
}

// haveSameOrigin reports whether two URLs have the same scheme, host and port.
func haveSameOrigin(a, b string) bool {
	origin := func(url string) []string {
		parts := strings.Split(url, "/")
		return parts[:min(len(parts), 3)]
	}
	return slices.Equal(origin(a), origin(b))
}

// hasFailingProbe reports whether a resource that clients need has failed its latest check, but not yet often enough to
// count as unhealthy.
func hasFailingProbe(g GroupPolicy, report GroupReport) bool {
	return slices.ContainsFunc(g.Resources, func(res ResourcePolicy) bool {
		return !g.IsOptional(res) && len(report.Resources[res.Name].SuspectProbes) > 0
	})
}

func notVerified(why catalog.Code, namesAndValues ...any) Verification {
	return Verification{State: NotVerified, Why: catalog.New(why, namesAndValues...)}
}

// notVerifiedBy names the observers whose checks do not pass, and the error of the first one.
func notVerifiedBy(why catalog.Code, group string, observers []Observer) Verification {
	first := observers[0].find(group, "")
	v := notVerified(why, "nodes", observerNames(observers), "endpoint", first.Endpoint)
	v.Why = v.Why.With(first.describeError())
	return v
}

// hasKnownNetworkProblem reports whether a member may have lost the network of a group, or cannot reach its owner at all.
func hasKnownNetworkProblem(r *Report, group, owner string) bool {
	return r.Groups[group].HasLocalObstacle() || slices.Contains(r.UnreachableNodes, owner)
}

func observerNames(observers []Observer) (names []string) {
	for _, o := range observers {
		names = append(names, o.Node)
	}
	return names
}

// passingSince returns the earliest time since which one of the observers has reached the service address.
func passingSince(group string, passed []Observer) time.Time {
	since := passed[0].find(group, "").Since
	for _, o := range passed {
		since = min(since, o.find(group, "").Since)
	}
	return time.Unix(int64(since), 0).UTC()
}

// justifiedTargets returns the nodes for Verification.JustifiesMoveTo. failed are the observers that cannot reach the
// service address.
func justifiedTargets(g GroupPolicy, s *State, failed, observers []Observer) (targets []string) {
	if g.RunsEverywhere() {
		return nil
	}
	for _, node := range s.PossibleOwners(g) {
		isConfirmed := slices.ContainsFunc(failed, func(o Observer) bool {
			return s.Nodes[o.Node].Role == RoleMember || o.reaches(g.Name, node)
		})
		if isConfirmed && node != s.Groups[g.Name].Owner && VerifyStandby(g.Name, node, s, observers).IsZero() {
			targets = append(targets, node)
		}
	}
	return targets
}

// VerifyStandby explains why a hot standby is unreachable from outside. It returns the zero Message unless a node that
// has reached the standby's service before no longer does. Disagreements are settled as in Verify.
func VerifyStandby(group, node string, s *State, observers []Observer) catalog.Message {
	isReached := slices.ContainsFunc(observers, func(o Observer) bool { return o.find(group, node).Result == OutsidePassed })
	for _, o := range observers {
		observation := o.find(group, node)
		if observation.Result != OutsideFailed {
			continue
		}
		isCredible := !isReached && !o.Report.Groups[group].HasLocalObstacle()
		if s.Nodes[o.Node].Role == RoleWitness {
			isCredible = o.find(group, "").Result == OutsidePassed || !o.hasLostAllNodes(group)
		}
		if isCredible {
			return catalog.New(catalog.CauseStandbyUnreachable, "node", node, "observer", o.Node, "endpoint", observation.Endpoint)
		}
	}
	return catalog.Message{}
}
