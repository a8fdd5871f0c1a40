package longrun

import "time"

// While the main application works, one user per second logs in, until all have a session.
const (
	userCount      = 100
	sessionTimeout = 30 * time.Minute // Tomcat's default
)

// Loss is what users have lost.
type Loss struct {
	Seconds  float64 // weighted by the share of the requests that failed
	Sessions float64
}

func (l *Loss) add(other Loss) {
	l.Seconds += other.Seconds
	l.Sessions += other.Sessions
}

// users measures what the clients of a service get.
type users struct {
	world *world
	lost  Loss

	sampledAt    time.Duration
	share        float64 // of the requests that succeed since then
	canLogIn     bool
	lastFailure  time.Duration // the latest instant at which requests failed
	lastActivity time.Duration // the latest instant at which the main application worked

	sessions float64
	holder   *process // has the sessions in its memory
}

// sample accounts for the time since the previous sample. From now on, requests go to target, which may be nil.
func (u *users) sample(target *server) {
	now := u.world.now
	elapsed := (now - u.sampledAt).Seconds()
	u.sampledAt = now
	if now > warmUp && u.share < 1 {
		u.lost.Seconds += (1 - u.share) * elapsed
		u.lastFailure = now
	}
	if u.canLogIn {
		u.sessions = min(userCount, u.sessions+elapsed)
		u.lastActivity = now
	}

	before := u.share
	u.share, u.canLogIn = 0, false
	if target != nil {
		u.share = target.servedShare()
		u.canLogIn = u.share > 0 && target.respond(userPages) == correct
	}
	if u.share != before {
		u.world.log("USERS: %.0f %% of the requests succeed", 100*u.share)
	}

	isElsewhere := u.canLogIn && target.process != u.holder
	if u.holder != nil && (u.holder.ended || isElsewhere || now-u.lastActivity > sessionTimeout) {
		u.lost.Sessions += u.sessions
		u.sessions, u.holder = 0, nil
	}
	if u.canLogIn {
		u.holder, u.lastActivity = target.process, now
	}
}
