package cluster

import (
	"slices"
	"time"
)

// maxSignOutsPerAccount limits the entries of one account in SignOuts.
const maxSignOutsPerAccount = 20

// A SignIn identifies the sessions of the web console that began with one link or password, on all members.
type SignIn struct {
	// Account is the User.ID of a user, or the name of a local account together with its node.
	Account string `json:"account" format:"2"`
	// ID is random. In SignOuts, an empty ID stands for all sign-ins of the account that expire no later than Expires.
	ID string `json:"id,omitempty"`
	// Expires is when the sessions end by themselves.
	Expires time.Time `json:"expires"`
}

// SignOuts lists the sign-ins that were ended before their expiry. It is never modified in place.
type SignOuts []SignIn

// Contains reports whether a sign-in has been ended.
func (all SignOuts) Contains(in SignIn) bool {
	return slices.ContainsFunc(all, func(out SignIn) bool {
		return out.Account == in.Account && (out.ID != "" && out.ID == in.ID || out.ID == "" && !in.Expires.After(out.Expires))
	})
}

// With returns the list with one more sign-in, and without those that have expired. It never forgets any other: if the
// account has too many entries, its oldest are merged, which also ends the other sign-ins that are as old.
func (all SignOuts) With(in SignIn, now time.Time) SignOuts {
	const clockDifference = time.Hour // Each member checks the expiry with its own clock.
	var own, others SignOuts
	for _, out := range append(slices.Clip(all), in) {
		switch {
		case now.Sub(out.Expires) > clockDifference:
		case out.Account == in.Account:
			own = append(own, out)
		default:
			others = append(others, out)
		}
	}

	slices.SortStableFunc(own, func(a, b SignIn) int { return a.Expires.Compare(b.Expires) })
	if excess := len(own) - maxSignOutsPerAccount; excess > 0 {
		own = own[excess:]
		own[0].ID = ""
	}
	return append(others, own...)
}

// SignOut ends a sign-in on all members. It adds no event, because any viewer could otherwise push the failovers out of
// the history.
type SignOut struct {
	SignIn SignIn `json:"sign_in"`
}

// Kind implements Command.
func (SignOut) Kind() CommandKind { return CmdSignOut }

func (SignOut) subject() subject { return subject{} }

func (c SignOut) apply(s State, p Proposal) (State, Result) {
	if c.SignIn.Account == "" {
		return s, incomplete(c)
	}
	if !s.SignOuts.Contains(c.SignIn) {
		s.SignOuts = s.SignOuts.With(c.SignIn, p.At)
	}
	return s, Result{}
}
