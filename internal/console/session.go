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
	linkLasts     = time.Minute
	handoverLasts = 2 * time.Minute
	sessionLasts  = 12 * time.Hour

	cookie  = "__Host-had"
	maxPass = 4 << 10
)

// pass says who somebody is. Every member can make one, and reads those of the others.
type pass struct {
	Use  string         `json:"use"`
	Node string         `json:"node,omitempty"` // where it is good; empty: everywhere
	Who  string         `json:"who,omitempty"`  // as the history names the person
	User string         `json:"user,omitempty"` // key of a user's certificate: the state has his role
	Mark string         `json:"mark,omitempty"` // of the user's password: a new one ends his sessions
	Role localsock.Role `json:"role,omitempty"` // of somebody else
	ID   string         `json:"id"`
	Ends time.Time      `json:"ends"`
	Last time.Time      `json:"last,omitzero"`  // of a handover: when the session ends, wherever it goes on
	Key  string         `json:"key,omitempty"`  // of a session: the digest of its key
	Gone int            `json:"gone,omitempty"` // nodes removed before: the next one may have vouched for the person
}

// sessionLeft is how long a session lasts that begins with this pass. A handover does not make one longer.
func (p pass) sessionLeft() time.Duration {
	if p.Last.IsZero() {
		return sessionLasts
	}
	return time.Until(p.Last)
}

// passes are those that this node makes and believes.
type passes struct {
	of *Config

	mu   sync.Mutex
	used map[string]time.Time // those that are of no use any more, and their end
}

var errPass = errors.New("this link is not valid any more: `hactl console` prints a new one")

// sealed is the text below a seal. The same key signs other texts too.
func sealed(text []byte) []byte { return append([]byte("had console "), text...) }

var plain = base64.RawURLEncoding

// sign makes a new pass.
func (c *passes) sign(p pass, lasts time.Duration) string {
	p.ID, p.Ends, p.Gone = rand.Text(), time.Now().Add(lasts), len(c.of.Known().Revoked)
	if p.User != "" && p.Mark == "" {
		_, p.Mark = c.user(p)
	}
	text, err := json.Marshal(p)
	if err != nil {
		panic(err) // it is made of texts
	}
	return plain.EncodeToString(text) + "." + plain.EncodeToString(c.of.Seal(sealed(text)))
}

// read returns the pass in a text, if a member has made it and it has not ended.
func (c *passes) read(text, use string) (p pass, err error) {
	body, sum, _ := strings.Cut(text, ".")
	raw, err := plain.DecodeString(body)
	given, err2 := plain.DecodeString(sum)
	if err != nil || err2 != nil || len(text) > maxPass || !c.of.Sealed(sealed(raw), given) {
		return p, errPass
	}
	if err := json.Unmarshal(raw, &p); err != nil || p.Use != use || !time.Now().Before(p.Ends) ||
		p.Node != "" && p.Node != c.of.Node || len(c.of.Known().Revoked) > p.Gone {
		return pass{}, errPass
	}
	return p, nil
}

// once reports whether a pass is used here for the first time.
func (c *passes) once(p pass) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for id, ends := range c.used { // order-free: removes what has ended
		if time.Now().After(ends) {
			delete(c.used, id)
		}
	}
	_, again := c.used[p.ID]
	c.used[p.ID] = p.Ends
	return !again
}

var (
	errPassword = errors.New("the name or the password is wrong")
	errOften    = errors.New("there were too many wrong passwords: wait a minute, or use a link")
)

// caller is where a request comes from.
func caller(r *http.Request) netip.Addr {
	at, _ := netip.ParseAddrPort(r.RemoteAddr)
	return at.Addr().Unmap()
}

// byLink reads the link of `hactl console`, or the handover of another node. A right one is accepted after any number
// of wrong ones.
func (c *Console) byLink(r *http.Request) (p pass, err error) {
	text, err := io.ReadAll(r.Body)
	if err == nil {
		p, err = c.first(string(text))
	}
	if err != nil {
		c.Tries.RecordFailure(caller(r), time.Now())
		return pass{}, errPass
	}
	return p, nil
}

// first reads a pass that is good once.
func (c *passes) first(text string) (pass, error) {
	p, err := c.read(text, useLink)
	if err != nil {
		p, err = c.read(text, useHandover)
	}
	//safeguard:link-used-twice
	if err != nil || !c.once(p) {
		return pass{}, errPass
	}
	return p, nil
}

// byPassword reads a name and a password. Links cannot be guessed; passwords can.
func (c *Console) byPassword(r *http.Request) (pass, error) {
	var who struct{ User, Password string }
	if err := json.NewDecoder(r.Body).Decode(&who); err != nil {
		return pass{}, errPassword
	}
	from := caller(r)
	c.guessing.Lock() // many at the same time are as many guesses, and each takes memory
	defer c.guessing.Unlock()
	if c.Tries.RetryAfter(from, time.Now()) > 0 || c.guesses.Tokens() < 1 {
		return pass{}, errOften
	}
	user := c.Known().Users[who.User]
	if !secret.VerifyPassword(who.Password, user.Password) {
		c.Tries.RecordFailure(from, time.Now())
		c.guesses.Allow()
		return pass{}, errPassword
	}
	return pass{Who: who.User + " from " + from.String(), User: user.ID}, nil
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
	return plain.EncodeToString(sum[:16])
}

// enter begins a session for somebody who can say who he is.
func (c *Console) enter(w http.ResponseWriter, r *http.Request, who func(*http.Request) (pass, error)) {
	from := caller(r)
	r.Body = http.MaxBytesReader(w, r.Body, maxPass)
	p, err := who(r)
	if err == nil && c.role(p) == "" {
		err = errPass
	}
	if err != nil {
		if unlogged, yes := c.refused.Allow("", time.Now()); yes { // whoever reaches the port could fill the log
			c.Log.Warn("refusing to open the console", "from", from, "err", err, "unlogged", unlogged)
		}
		code := http.StatusForbidden
		if errors.Is(err, errOften) {
			code = http.StatusTooManyRequests
		}
		http.Error(w, err.Error(), code)
		return
	}
	c.Log.Info("somebody opens the console", "who", p.Who, "from", from)
	lasts := p.sessionLeft()
	key := rand.Text()
	p.Use, p.Node, p.Last, p.Key = useSession, "", time.Time{}, digest(key)
	remember(w, c.sign(p, lasts), lasts)
	api.Respond(w, session{key, p.Who}, nil)
}

// remember gives the browser the pass of a session.
func remember(w http.ResponseWriter, text string, lasts time.Duration) {
	http.SetCookie(w, &http.Cookie{Name: cookie, Value: text, Path: "/", Secure: true, HttpOnly: true,
		SameSite: http.SameSiteStrictMode, MaxAge: int(lasts / time.Second)})
}

// leave ends a session at this node. The cookie was all that the others knew of it.
func (c *Console) leave(w http.ResponseWriter, r *http.Request) {
	if p, err := c.visitor(r); err == nil {
		c.once(p)
	}
	http.SetCookie(w, &http.Cookie{Name: cookie, Path: "/", Secure: true, HttpOnly: true, MaxAge: -1})
	w.WriteHeader(http.StatusNoContent)
}

// handover is what a page needs to go on at another node, in case that this one is lost.
func (c *Console) handover(p pass) string {
	p.Use, p.Last = useHandover, p.Ends
	return c.sign(p, min(handoverLasts, time.Until(p.Ends)))
}

// visitor is who sends a request. An EventSource cannot have headers.
func (c *Console) visitor(r *http.Request) (pass, error) {
	p, err := c.holder(r)
	//safeguard:cookie-enough
	if err == nil && digest(cmp.Or(r.Header.Get(keyHeader), r.URL.Query().Get("key"))) != p.Key {
		return pass{}, errPass
	}
	return p, err
}

// holder is whose cookie comes with a request.
func (c *passes) holder(r *http.Request) (pass, error) {
	k, err := r.Cookie(cookie)
	if err != nil {
		return pass{}, errPass
	}
	p, err := c.read(k.Value, useSession)
	if err != nil || c.role(p) == "" || c.ended(p) {
		return pass{}, errPass
	}
	return p, nil
}

// ended reports whether somebody has signed out.
func (c *passes) ended(p pass) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, ended := c.used[p.ID]
	return ended
}

// user returns the role of a pass's user, and the mark of his password.
func (c *passes) user(p pass) (role localsock.Role, mark string) {
	for _, u := range c.of.Known().Users { // order-free: each key is of one user
		if u.ID == p.User {
			sum := sha256.Sum256([]byte(u.Password))
			return localsock.Role(u.Role), plain.EncodeToString(sum[:6])
		}
	}
	return "", ""
}

// role is what a person may do now. A user who was removed may do nothing, whatever his pass says.
func (c *passes) role(p pass) localsock.Role {
	if p.User == "" {
		return p.Role
	}
	role, mark := c.user(p)
	if p.Mark != "" && p.Mark != mark {
		return ""
	}
	return role
}

// known serves those who have signed in, and introduces them to the API.
func (c *Console) known(next http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p, err := c.visitor(r)
		if err != nil {
			http.Error(w, err.Error(), http.StatusUnauthorized)
			return
		}
		role := func() localsock.Role { // a request may last longer than its session
			now, _ := c.visitor(r)
			return c.role(now)
		}
		next(w, r.WithContext(api.WithCaller(r.Context(), api.Caller{User: p.User, Role: role,
			Name: func() string { return p.Who }})))
	})
}
