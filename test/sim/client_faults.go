package sim

import (
	"errors"
	"strconv"
	"time"

	"hacluster/health"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
)

// The faults in this file leave all processes running and all nodes connected, and still keep clients from using a
// service. They last for minutes or an hour, so they occur only in the scenarios of recovery_test.go.

// clientFaults holds the faults of one machine. They apply to all of its services.
type clientFaults struct {
	portsClosed bool // a firewall drops all connections from other machines to the services
	routeLost   bool // only the members reach the machine's services; the clients and the witness are behind a router

	databaseDown   bool
	databaseLostAt time.Duration // when the latest database outage began
	databaseBackAt time.Duration // when the latest database outage ended

	installation      installation
	installations     int // incremented whenever the files of the services change
	triedInstallation int // the value of installations at the latest start
}

// installation is the condition of the files of a service. A change takes effect at the next start.
type installation string

const (
	installationIntact installation = ""
	// brokenApplication starts, but responds with errors. Only a start can reveal that.
	brokenApplication installation = "broken application"
	// brokenConfiguration makes the start fail. Only a start can reveal that.
	brokenConfiguration installation = "broken configuration"
	// missingJava makes the start fail. The checks of a stopped service detect it.
	missingJava installation = "missing Java"
)

// startCheckInterval is how often an agent checks the files of a stopped service.
const startCheckInterval = 10 * time.Second

func (m *machine) setPortsClosed(closed bool) {
	m.portsClosed = closed
	m.world.log("%s: the firewall closes the service ports: %t", m.name, closed)
}

func (m *machine) setRouteLost(lost bool) {
	m.routeLost = lost
	m.world.log("%s: the default route is missing: %t", m.name, lost)
}

func (m *machine) setDatabaseDown(down bool) {
	if down {
		m.databaseLostAt = m.world.now
	} else if m.databaseDown {
		m.databaseBackAt = m.world.now
	}
	m.databaseDown = down
	m.world.log("%s: the database is unreachable: %t", m.name, down)
	for i := range m.resources {
		m.scheduleProbe(i)
	}
}

func (m *machine) install(state installation) {
	if m.installation == state {
		return
	}
	m.installation = state
	m.installations++
	m.world.log("%s: the installation changes: %q", m.name, state)
	m.world.after(m.world.upTo(startCheckInterval), nil, func() {
		if m.agent != nil {
			m.agent.wakeReconciler()
		}
	})
}

// repairClientFaults ends all faults of the machine. An application that needs a restart still needs it.
func (m *machine) repairClientFaults() {
	m.setPortsClosed(false)
	m.setRouteLost(false)
	m.setDatabaseDown(false)
	m.install(installationIntact)
}

// respondsWithErrors reports whether a service that has finished starting responds with an error status.
func (m *machine) respondsWithErrors(i int) bool {
	res := &m.resources[i]
	hasStaleConnections := m.world.needsRestartAfterOutage && res.startedAt < m.databaseBackAt
	return m.databaseDown || hasStaleConnections || res.deploymentFailed
}

// hasNeverWorked reports whether a service has responded with errors ever since its start, so that it has no sessions.
func (m *machine) hasNeverWorked(i int) bool {
	res := &m.resources[i]
	return res.deploymentFailed || m.respondsWithErrors(i) && m.databaseLostAt <= res.readyAt
}

// startError returns why the services of the machine cannot be launched, or nil.
func (m *machine) startError() error {
	if m.installation == missingJava || m.installation == brokenConfiguration {
		return errors.New(string(m.installation))
	}
	return nil
}

// addStartCheck adds what the real runner finds out about a stopped cold service.
func (m *machine) addStartCheck(i int, observed *reconcile.Resource) {
	spec := &m.world.specs[i]
	mayBeOnMovingDisk := spec.policy.DependsOn.Mentions("disk")
	if mayBeOnMovingDisk {
		observed.FailedCheck = catalog.Message{}
	}
	if spec.isVIP || spec.everyNode || observed.State != cluster.StateOffline && observed.State != cluster.StateFailed {
		return
	}
	observed.Fingerprint = strconv.Itoa(m.installations)
	if m.installation == missingJava && m.world.opt.Weak != WeakNoStartChecks && !mayBeOnMovingDisk {
		observed.FailedCheck = catalog.New(catalog.CheckJavaMissing)
	}
}

// isReachableByClients reports whether the packets of clients and the replies to them get through.
func (m *machine) isReachableByClients() bool { return !m.unplugged && !m.portsClosed && !m.routeLost }

// canConnect reports whether from can open a connection to an open port of m in the network of the virtual IPs.
func (m *machine) canConnect(from *machine) bool {
	isRouted := from.witness && (m.routeLost || from.routeLost)
	return m.up && !m.unplugged && !from.unplugged && !isRouted && !m.world.isPartitioned(from, m)
}

// servesRequest reports whether m responds correctly to a request that from sends to the services of group g.
func (m *machine) servesRequest(from *machine, g int) bool {
	if !m.canConnect(from) || m.portsClosed {
		return false
	}
	for i := range m.world.specs {
		spec := &m.world.specs[i]
		if spec.isRequiredBy(g) && !spec.isVIP && (!m.isActive(i) || m.probeOutcome(i) != health.Pass) {
			return false
		}
	}
	return true
}
