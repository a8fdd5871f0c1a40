package console

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/localsock"
	"hacluster/internal/secret"
)

// Uses of a pass.
const (
	useLink     = "link"     // of `hactl console`: begins a session on one node, once
	useHandover = "handover" // begins a session on another node, once there
	useSession  = "session"  // is in the cookie
)

const (
	linkTTL     = time.Minute
	handoverTTL = 2 * time.Minute
	sessionTTL  = 12 * time.Hour

	cookieName    = "__Host-had"
	maxTokenBytes = 4 << 10
)

// token says who somebody is. Every member can make one, and reads those of the others.
type token struct {
	Use            string         `json:"use"`
	Node           string         `json:"node,omitempty"` // where it is good; empty: everywhere
	Who            string         `json:"who,omitempty"`  // as the history names the person
	User           string         `json:"user,omitempty"` // key of a user's certificate: the state has his role
	PasswordDigest string         `json:"mark,omitempty"` // of the user's password: a new one ends his sessions
	Role           localsock.Role `json:"role,omitempty"` // of somebody else
	ID             string         `json:"id"`
	Expires        time.Time      `json:"ends"`
	SessionExpires time.Time      `json:"last,omitzero"`  // of a handover: when the session ends, wherever it goes on
	KeyDigest      string         `json:"key,omitempty"`  // of a session: the digest of its key
	RevokedNodes   int            `json:"gone,omitempty"` // nodes removed before: the next one may have vouched for the person
}

// sessionLifetime is how long a session lasts that begins with this pass. A handover does not make one longer.
func (p token) sessionLifetime() time.Duration {
	if p.SessionExpires.IsZero() {
		return sessionTTL
	}
	return time.Until(p.SessionExpires)
}

// tokenIssuer are those that this node makes and believes.
type tokenIssuer struct {
	cfg *Config

	mu   sync.Mutex
	used map[string]time.Time // those that are of no use any more, and their end
}

var errInvalidToken = errors.New("this link is not valid any more: `hactl console` prints a new one")

// signingInput is the text below a seal. The same key signs other texts too.
func signingInput(text []byte) []byte { return append([]byte("had console "), text...) }

var base64URL = base64.RawURLEncoding

// issue makes a new pass.
func (c *tokenIssuer) issue(p token, ttl time.Duration) string {
	p.ID, p.Expires, p.RevokedNodes = rand.Text(), time.Now().Add(ttl), len(c.cfg.State().Revoked)
	if p.User != "" && p.PasswordDigest == "" {
		_, p.PasswordDigest = c.lookUpUser(p)
	}
	text, err := json.Marshal(p)
	if err != nil {
		panic(err) // it is made of texts
	}
	return base64URL.EncodeToString(text) + "." + base64URL.EncodeToString(c.cfg.Sign(signingInput(text)))
}

// verify returns the pass in a text, if a member has made it and it has not ended.
func (c *tokenIssuer) verify(text, use string) (p token, err error) {
	body, sum, _ := strings.Cut(text, ".")
	raw, err := base64URL.DecodeString(body)
	given, err2 := base64URL.DecodeString(sum)
	if err != nil || err2 != nil || len(text) > maxTokenBytes || !c.cfg.Verify(signingInput(raw), given) {
		return p, errInvalidToken
	}
	if err := json.Unmarshal(raw, &p); err != nil || p.Use != use || !time.Now().Before(p.Expires) ||
		p.Node != "" && p.Node != c.cfg.Node || len(c.cfg.State().Revoked) > p.RevokedNodes {
		return token{}, errInvalidToken
	}
	return p, nil
}

// markUsed reports whether a pass is used here for the first time.
func (c *tokenIssuer) markUsed(p token) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for id, ends := range c.used { // order-free: removes what has ended
		if time.Now().After(ends) {
			delete(c.used, id)
		}
	}
	_, again := c.used[p.ID]
	c.used[p.ID] = p.Expires
	return !again
}

var (
	errPassword        = errors.New("the name or the password is wrong")
	errTooManyAttempts = errors.New("there were too many wrong passwords: wait a minute, or use a link")
)

// remoteAddr is where a request comes from.
func remoteAddr(r *http.Request) netip.Addr {
	at, _ := netip.ParseAddrPort(r.RemoteAddr)
	return at.Addr().Unmap()
}

// authenticateLink reads the link of `hactl console`, or the handover of another node. A right one is accepted after any number
// of wrong ones.
func (c *Console) authenticateLink(r *http.Request) (p token, err error) {
	text, err := io.ReadAll(r.Body)
	if err == nil {
		p, err = c.redeem(string(text))
	}
	if err != nil {
		c.FailedLogins.RecordFailure(remoteAddr(r), time.Now())
		return token{}, errInvalidToken
	}
	return p, nil
}

// redeem reads a pass that is good once.
func (c *tokenIssuer) redeem(text string) (token, error) {
	p, err := c.verify(text, useLink)
	if err != nil {
		p, err = c.verify(text, useHandover)
	}
	//safeguard:link-used-twice
	if err != nil || !c.markUsed(p) {
		return token{}, errInvalidToken
	}
	return p, nil
}

// authenticatePassword reads a name and a password. Links cannot be guessed; passwords can.
func (c *Console) authenticatePassword(r *http.Request) (token, error) {
	var login struct{ User, Password string }
	if err := json.NewDecoder(r.Body).Decode(&login); err != nil {
		return token{}, errPassword
	}
	from := remoteAddr(r)
	c.passwordMu.Lock() // many at the same time are as many guesses, and each takes memory
	defer c.passwordMu.Unlock()
	if c.FailedLogins.RetryAfter(from, time.Now()) > 0 || c.wrongPasswords.Tokens() < 1 {
		return token{}, errTooManyAttempts
	}
	user := c.State().Users[login.User]
	if !secret.VerifyPassword(login.Password, user.Password) {
		c.FailedLogins.RecordFailure(from, time.Now())
		c.wrongPasswords.Allow()
		return token{}, errPassword
	}
	return token{Who: login.User + " from " + from.String(), User: user.ID}, nil
}

// session is what a page keeps after signing in. Browsers send a cookie to every port of a host, and the service there
// may be anybody's. So each request also shows the key, which only the pages of this port can read.
type session struct {
	Key    string `json:"key"`
	Person string `json:"person"`
}

const keyHeader = "Had-Key"

func digest(key string) string {
	sum := sha256.Sum256([]byte(key))
	return base64URL.EncodeToString(sum[:16])
}

// signIn begins a session for somebody who can say who he is.
func (c *Console) signIn(w http.ResponseWriter, r *http.Request, authenticate func(*http.Request) (token, error)) {
	from := remoteAddr(r)
	r.Body = http.MaxBytesReader(w, r.Body, maxTokenBytes)
	p, err := authenticate(r)
	if err == nil && c.currentRole(p) == "" {
		err = errInvalidToken
	}
	if err != nil {
		if unlogged, yes := c.refusalLog.Allow("", time.Now()); yes { // whoever reaches the port could fill the log
			c.Log.Warn("refusing to open the console", "from", from, "err", err, "unlogged", unlogged)
		}
		code := http.StatusForbidden
		if errors.Is(err, errTooManyAttempts) {
			code = http.StatusTooManyRequests
		}
		http.Error(w, err.Error(), code)
		return
	}
	c.Log.Info("somebody opens the console", "who", p.Who, "from", from)
	ttl := p.sessionLifetime()
	key := rand.Text()
	p.Use, p.Node, p.SessionExpires, p.KeyDigest = useSession, "", time.Time{}, digest(key)
	setSessionCookie(w, c.issue(p, ttl), ttl)
	api.Respond(w, session{key, p.Who}, nil)
}

// setSessionCookie gives the browser the pass of a session.
func setSessionCookie(w http.ResponseWriter, text string, ttl time.Duration) {
	http.SetCookie(w, &http.Cookie{Name: cookieName, Value: text, Path: "/", Secure: true, HttpOnly: true,
		SameSite: http.SameSiteStrictMode, MaxAge: int(ttl / time.Second)})
}

// signOut ends a session at this node. The cookie was all that the others knew of it.
func (c *Console) signOut(w http.ResponseWriter, r *http.Request) {
	if p, err := c.authenticateSession(r); err == nil {
		c.markUsed(p)
	}
	http.SetCookie(w, &http.Cookie{Name: cookieName, Path: "/", Secure: true, HttpOnly: true, MaxAge: -1})
	w.WriteHeader(http.StatusNoContent)
}

// issueHandover is what a page needs to go on at another node, in case that this one is lost.
func (c *Console) issueHandover(p token) string {
	p.Use, p.SessionExpires = useHandover, p.Expires
	return c.issue(p, min(handoverTTL, time.Until(p.Expires)))
}

// authenticateSession is who sends a request. An EventSource cannot have headers.
func (c *Console) authenticateSession(r *http.Request) (token, error) {
	p, err := c.verifyCookie(r)
	//safeguard:cookie-enough
	if err == nil && digest(cmp.Or(r.Header.Get(keyHeader), r.URL.Query().Get("key"))) != p.KeyDigest {
		return token{}, errInvalidToken
	}
	return p, err
}

// verifyCookie is whose cookie comes with a request.
func (c *tokenIssuer) verifyCookie(r *http.Request) (token, error) {
	k, err := r.Cookie(cookieName)
	if err != nil {
		return token{}, errInvalidToken
	}
	p, err := c.verify(k.Value, useSession)
	if err != nil || c.currentRole(p) == "" || c.isUsed(p) {
		return token{}, errInvalidToken
	}
	return p, nil
}

// isUsed reports whether somebody has signed out.
func (c *tokenIssuer) isUsed(p token) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, ended := c.used[p.ID]
	return ended
}

// lookUpUser returns the role of a pass's user, and the mark of his password.
func (c *tokenIssuer) lookUpUser(p token) (role localsock.Role, passwordDigest string) {
	for _, u := range c.cfg.State().Users { // order-free: each key is of one user
		if u.ID == p.User {
			sum := sha256.Sum256([]byte(u.Password))
			return localsock.Role(u.Role), base64URL.EncodeToString(sum[:6])
		}
	}
	return "", ""
}

// currentRole is what a person may do now. A user who was removed may do nothing, whatever his pass says.
func (c *tokenIssuer) currentRole(p token) localsock.Role {
	if p.User == "" {
		return p.Role
	}
	role, passwordDigest := c.lookUpUser(p)
	if p.PasswordDigest != "" && p.PasswordDigest != passwordDigest {
		return ""
	}
	return role
}

// requireSession serves those who have signed in, and introduces them to the API.
func (c *Console) requireSession(next http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p, err := c.authenticateSession(r)
		if err != nil {
			http.Error(w, err.Error(), http.StatusUnauthorized)
			return
		}
		role := func() localsock.Role { // a request may last longer than its session
			now, _ := c.authenticateSession(r)
			return c.currentRole(now)
		}
		next(w, r.WithContext(api.WithCaller(r.Context(), api.Caller{User: p.User, Role: role,
			Name: func() string { return p.Who }})))
	})
}
