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

	"hacluster/internal/base/localsock"
	"hacluster/internal/base/secret"
	"hacluster/internal/manage/api"
)

// These are the values of token.Use.
const (
	useLink     = "link"     // created by `hactl console`; starts one session on the issuing node
	useHandover = "handover" // starts one session on each other node
	useSession  = "session"  // stored in the session cookie
)

const (
	linkTTL     = time.Minute
	handoverTTL = 2 * time.Minute
	sessionTTL  = 12 * time.Hour

	cookieName    = "__Host-had"
	maxTokenBytes = 4 << 10
)

// token is a signed statement of a person's identity. Every member can issue tokens and verify those of the
// other members.
type token struct {
	Use            string         `json:"use"`
	Node           string         `json:"node,omitempty"` // the only node that accepts it; empty for all
	Who            string         `json:"who,omitempty"`  // the person's name in the event log
	User           string         `json:"user,omitempty"` // ID of a cluster user, whose role is in the state
	PasswordDigest string         `json:"mark,omitempty"` // makes a password change invalidate the token
	Role           localsock.Role `json:"role,omitempty"` // role of a local account, if User is empty
	ID             string         `json:"id"`
	SignIn         string         `json:"sign_in,omitempty"` // ID of the sign-in, which a handover keeps
	Expires        time.Time      `json:"ends"`
	SessionExpires time.Time      `json:"last,omitzero"`  // from the first handover on, the expiry of the original session
	KeyDigest      string         `json:"key,omitempty"`  // in a session token, the digest of the session key
	RevokedNodes   int            `json:"gone,omitempty"` // number of revoked nodes at the time of issue
}

// sessionLifetime returns the lifetime of a session that starts with this token. A handover never extends a
// session.
func (tok token) sessionLifetime() time.Duration {
	if tok.SessionExpires.IsZero() {
		return sessionTTL
	}
	return time.Until(tok.SessionExpires)
}

// tokenIssuer issues and verifies tokens on this node.
type tokenIssuer struct {
	cfg *Config

	mu   sync.Mutex
	used map[string]time.Time // expiry of redeemed tokens, by ID

	signOuts localSignOuts
}

var errInvalidToken = errors.New("this sign-in link is invalid or has expired. Run `hactl console` to get a new link")

// signingInput adds a prefix for domain separation, because the node's key also signs other messages.
func signingInput(text []byte) []byte { return append([]byte("had console "), text...) }

var base64URL = base64.RawURLEncoding

// issue gives the token a new ID and expiry, and returns it encoded and signed.
func (i *tokenIssuer) issue(tok token, ttl time.Duration) string {
	tok.ID = rand.Text()
	tok.Expires = time.Now().Add(ttl)
	tok.RevokedNodes = len(i.cfg.State().Revoked)
	if tok.User != "" && tok.PasswordDigest == "" {
		_, tok.PasswordDigest = i.lookUpUser(tok)
	}
	text, err := json.Marshal(tok)
	if err != nil {
		panic(err) // A token has no field that can fail to encode.
	}
	return base64URL.EncodeToString(text) + "." + base64URL.EncodeToString(i.cfg.Sign(signingInput(text)))
}

// verify decodes a token. It returns errInvalidToken unless a current member has signed the token and it is
// valid now, on this node and for the given use.
func (i *tokenIssuer) verify(text, use string) (tok token, err error) {
	if len(text) > maxTokenBytes {
		return token{}, errInvalidToken
	}
	encodedPayload, encodedSignature, _ := strings.Cut(text, ".")
	payload, payloadErr := base64URL.DecodeString(encodedPayload)
	signature, signatureErr := base64URL.DecodeString(encodedSignature)
	if payloadErr != nil || signatureErr != nil {
		return token{}, errInvalidToken
	}
	if !i.cfg.Verify(signingInput(payload), signature) {
		return token{}, errInvalidToken
	}
	if err := json.Unmarshal(payload, &tok); err != nil || tok.Use != use {
		return token{}, errInvalidToken
	}
	expired := !time.Now().Before(tok.Expires)
	forOtherNode := tok.Node != "" && tok.Node != i.cfg.Node
	// A node that has been removed since may have been compromised, and may have handed this session over.
	predatesRemoval := len(i.cfg.State().Revoked) > tok.RevokedNodes
	if expired || forOtherNode || predatesRemoval || use != useLink && i.isSignedOut(tok) {
		return token{}, errInvalidToken
	}
	return tok, nil
}

// markUsed records that a token has been used, and reports whether this was its first use on this node.
func (i *tokenIssuer) markUsed(tok token) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	for id, ends := range i.used {
		if time.Now().After(ends) {
			delete(i.used, id)
		}
	}
	_, again := i.used[tok.ID]
	i.used[tok.ID] = tok.Expires
	return !again
}

var (
	errPassword        = errors.New("incorrect user name or password")
	errTooManyAttempts = errors.New("too many failed sign-in attempts. Wait one minute, or run `hactl console` to get " +
		"a sign-in link")
)

// remoteAddr returns the IP address of the client.
func remoteAddr(r *http.Request) netip.Addr {
	at, _ := netip.ParseAddrPort(r.RemoteAddr)
	return at.Addr().Unmap()
}

// authenticateLink redeems the link or handover token in the request body. Tokens cannot be guessed, so a
// valid one is accepted after any number of failures.
func (c *Console) authenticateLink(r *http.Request) (tok token, err error) {
	text, err := io.ReadAll(r.Body)
	if err == nil {
		tok, err = c.tokens.redeem(string(text))
	}
	if err != nil {
		c.cfg.FailedLogins.RecordFailure(remoteAddr(r), time.Now())
		return token{}, errInvalidToken
	}
	return tok, nil
}

// redeem verifies a link or handover token and marks it as used.
func (i *tokenIssuer) redeem(text string) (token, error) {
	tok, err := i.verify(text, useLink)
	if err != nil {
		tok, err = i.verify(text, useHandover)
	}
	if err != nil {
		return token{}, errInvalidToken
	}
	//safeguard:link-used-twice
	if firstUse := i.markUsed(tok); !firstUse {
		return token{}, errInvalidToken
	}
	return tok, nil
}

// authenticatePassword checks the user name and password in the request body. Failures are rate limited, both
// per address and in total.
func (c *Console) authenticatePassword(r *http.Request) (token, error) {
	var login struct{ User, Password string }
	if err := json.NewDecoder(r.Body).Decode(&login); err != nil {
		return token{}, errPassword
	}
	from := remoteAddr(r)
	c.passwordMu.Lock() // Concurrent attempts would bypass the limits, and each hash takes a lot of memory.
	defer c.passwordMu.Unlock()
	if c.cfg.FailedLogins.RetryAfter(from, time.Now()) > 0 || c.wrongPasswords.Tokens() < 1 {
		return token{}, errTooManyAttempts
	}
	user := c.cfg.State().Users[login.User]
	if !secret.VerifyPassword(login.Password, user.Password) {
		c.cfg.FailedLogins.RecordFailure(from, time.Now())
		c.wrongPasswords.Allow() // Count the failure against the global limit.
		return token{}, errPassword
	}
	return token{Who: login.User + " from " + from.String(), User: user.ID}, nil
}

// session is the response to a sign-in. Browsers send a cookie to every port of a host, where an untrusted
// service may listen. Each request must therefore also present Key, which only pages from the console's
// origin can read.
type session struct {
	Key    string `json:"key"`
	Person string `json:"person"`
}

const keyHeader = "Had-Key"

func digest(key string) string {
	sum := sha256.Sum256([]byte(key))
	return base64URL.EncodeToString(sum[:16])
}

// signIn starts a session if authenticate accepts the request.
func (c *Console) signIn(w http.ResponseWriter, r *http.Request, authenticate func(*http.Request) (token, error)) {
	from := remoteAddr(r)
	r.Body = http.MaxBytesReader(w, r.Body, maxTokenBytes)
	tok, err := authenticate(r)
	if err == nil && c.tokens.currentRole(tok) == "" {
		err = errInvalidToken
	}
	if err != nil {
		// Anyone who can reach the port could otherwise flood the log.
		if unlogged, yes := c.refusalLog.Allow("", time.Now()); yes {
			c.cfg.Log.Warn("rejected a sign-in to the web console", "from", from, "err", err, "suppressed", unlogged)
		}
		code := http.StatusForbidden
		if errors.Is(err, errTooManyAttempts) {
			code = http.StatusTooManyRequests
		}
		http.Error(w, err.Error(), code)
		return
	}
	c.cfg.Log.Info("user signed in to the web console", "user", tok.Who, "from", from)
	ttl := tok.sessionLifetime()
	key := rand.Text()
	tok.SignIn = cmp.Or(tok.SignIn, rand.Text())
	tok.Use = useSession
	tok.Node = ""
	tok.KeyDigest = digest(key)
	setSessionCookie(w, c.tokens.issue(tok, ttl), ttl)
	api.Respond(w, session{key, tok.Who}, nil)
}

func setSessionCookie(w http.ResponseWriter, text string, ttl time.Duration) {
	http.SetCookie(w, &http.Cookie{Name: cookieName, Value: text, Path: "/", Secure: true, HttpOnly: true,
		SameSite: http.SameSiteStrictMode, MaxAge: int(ttl / time.Second)})
}

// issueHandover returns a token with which a page can continue its session on another node if this node is
// lost.
func (c *Console) issueHandover(tok token) string {
	tok.Use = useHandover
	in := tok.signIn()
	tok.SignIn, tok.SessionExpires = in.ID, in.Expires
	return c.tokens.issue(tok, min(handoverTTL, time.Until(tok.Expires)))
}

// authenticateSession verifies both the cookie and the session key of a request. The key may be in the query,
// because an EventSource cannot send headers.
func (c *Console) authenticateSession(r *http.Request) (token, error) {
	tok, err := c.tokens.verifyCookie(r)
	if err != nil {
		return token{}, err
	}
	key := cmp.Or(r.Header.Get(keyHeader), r.URL.Query().Get("key"))
	//safeguard:cookie-enough
	if digest(key) != tok.KeyDigest {
		return token{}, errInvalidToken
	}
	return tok, nil
}

// verifyCookie returns the session token in the request's cookie. It does not check the session key.
func (i *tokenIssuer) verifyCookie(r *http.Request) (token, error) {
	k, err := r.Cookie(cookieName)
	if err != nil {
		return token{}, errInvalidToken
	}
	tok, err := i.verify(k.Value, useSession)
	if err != nil || i.currentRole(tok) == "" {
		return token{}, errInvalidToken
	}
	return tok, nil
}

// lookUpUser returns the current role and password digest of the token's user, or empty values if the user
// was removed.
func (i *tokenIssuer) lookUpUser(tok token) (role localsock.Role, passwordDigest string) {
	for _, u := range i.cfg.State().Users {
		if u.ID == tok.User {
			sum := sha256.Sum256([]byte(u.Password))
			return localsock.Role(u.Role), base64URL.EncodeToString(sum[:6])
		}
	}
	return "", ""
}

// currentRole returns the role that a token grants now. It returns "" if the user was removed or has a new
// password.
func (i *tokenIssuer) currentRole(tok token) localsock.Role {
	if tok.User == "" {
		return tok.Role
	}
	role, passwordDigest := i.lookUpUser(tok)
	if tok.PasswordDigest != "" && tok.PasswordDigest != passwordDigest {
		return ""
	}
	return role
}

// requireSession rejects requests without a valid session, and passes the caller's identity to next in the
// context.
func (c *Console) requireSession(next http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		tok, err := c.authenticateSession(r)
		if err != nil {
			http.Error(w, err.Error(), http.StatusUnauthorized)
			return
		}
		role := func() localsock.Role { // The role is checked on each use, because a request may outlast its session.
			now, _ := c.authenticateSession(r)
			return c.tokens.currentRole(now)
		}
		next(w, r.WithContext(api.WithCaller(r.Context(), api.Caller{User: tok.User, Role: role,
			Name: func() string { return tok.Who }})))
	})
}
