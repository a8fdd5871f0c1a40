package console

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

const (
	// Each account may have signOutBurst sign-outs replicated at once, and then one per signOutInterval. A viewer could
	// otherwise keep the Raft log busy. signOutInterval is also the time between attempts.
	signOutBurst, signOutInterval = 20, 10 * time.Second
	signOutTimeout                = 3 * time.Second
)

// signIn returns what the token has in common with the tokens of the same sign-in on the other members.
func (tok token) signIn() cluster.SignIn {
	ends := cmp.Or(tok.SessionExpires, tok.Expires) // A merged sign-out recognizes the sign-in only by this time.
	return cluster.SignIn{Account: cmp.Or(tok.User, tok.Who, "unknown"), ID: cmp.Or(tok.SignIn, tok.ID), Expires: ends.UTC()}
}

// localSignOuts holds the sign-outs that this node has received, so that they take effect here without the cluster.
type localSignOuts struct {
	mu     sync.Mutex
	all    cluster.SignOuts
	limits map[string]*rate.Limiter // by account
}

func (l *localSignOuts) add(in cluster.SignIn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = l.all.With(in, time.Now())
}

func (l *localSignOuts) list() cluster.SignOuts {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.all
}

// allowReplication applies the rate limit of an account.
func (l *localSignOuts) allowReplication(account string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.limits == nil {
		l.limits = map[string]*rate.Limiter{}
	}
	if l.limits[account] == nil {
		l.limits[account] = rate.NewLimiter(rate.Every(signOutInterval), signOutBurst)
	}
	return l.limits[account].Allow()
}

// isSignedOut reports whether the sign-in of a token has been ended on any member.
func (i *tokenIssuer) isSignedOut(tok token) bool {
	return i.signOuts.list().Contains(tok.signIn()) || i.cfg.State().SignOuts.Contains(tok.signIn())
}

// signOutResult is the response to a sign-out.
type signOutResult struct {
	// Warning is set if the other members still accept the sign-in.
	Warning string `json:"warning,omitempty"`
}

// signOut ends the sign-in of the request on all members, and deletes the session cookie.
func (c *Console) signOut(w http.ResponseWriter, r *http.Request) {
	var result signOutResult
	if tok, err := c.authenticateSession(r); err == nil {
		c.tokens.signOuts.add(tok.signIn())

		// The user may close the browser without waiting for the response.
		if err := c.replicateSignOut(context.WithoutCancel(r.Context()), tok.signIn()); err != nil {
			result.Warning = "You are signed out only on " + c.cfg.Node + ": " + err.Error() + ". The other members accept this " +
				"sign-in until it expires, or until " + c.cfg.Node + " has passed on the sign-out, which it keeps trying."
		}
	} else if _, err := c.tokens.verifyCookie(r); err == nil {
		// The cookie alone must not end a sign-in, because other services on this host receive it too.
		result.Warning = "You are signed out only in this browser, at this address, because the browser has not sent the key of " +
			"the session. The members accept this sign-in until it expires."
	}
	http.SetCookie(w, &http.Cookie{Name: cookieName, Path: "/", Secure: true, HttpOnly: true, MaxAge: -1})
	api.Respond(w, result, nil)
}

var errTooManySignOuts = errors.New("this account has signed out too often")

func (c *Console) replicateSignOut(ctx context.Context, in cluster.SignIn) error {
	if !c.tokens.signOuts.allowReplication(in.Account) {
		return errTooManySignOuts
	}
	ctx, cancel := context.WithTimeout(ctx, signOutTimeout)
	defer cancel()
	return c.cfg.SignOut(ctx, in)
}

// retrySignOuts replicates the sign-outs that the cluster could not store at the time, until ctx is canceled.
func (c *Console) retrySignOuts(ctx context.Context) {
	for clock.Sleep(ctx, signOutInterval) {
		for _, in := range c.tokens.signOuts.list() {
			if time.Now().After(in.Expires) || c.cfg.State().SignOuts.Contains(in) {
				continue
			}
			if err := c.replicateSignOut(ctx, in); err != nil && !errors.Is(err, errTooManySignOuts) {
				break // The others would fail for the same reason.
			}
		}
	}
}
