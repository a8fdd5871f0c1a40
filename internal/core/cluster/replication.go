package cluster

import (
	"slices"
	"time"

	"hacluster/internal/core/catalog"
)

// A ReplicationReport is what a member observes of the session replication of a running Tomcat. It is zero without replication.
type ReplicationReport struct {
	Port    uint16 `json:"port,omitempty"`    // of the receiver
	Version string `json:"version,omitempty"` // of Tomcat
	// HasPartner means that a connection to or from a receiver exists.
	HasPartner bool `json:"has_partner,omitempty"`
	// Unreachable lists the members at which Port accepts no connection from this member.
	Unreachable []string `json:"unreachable,omitempty"`
}

func (r ReplicationReport) equal(o ReplicationReport) bool {
	return r.Port == o.Port && r.Version == o.Version && r.HasPartner == o.HasPartner && slices.Equal(r.Unreachable, o.Unreachable)
}

// replicationSettleTime is how long two Tomcats must have run until the observations of both are about the current processes.
const replicationSettleTime = 25 * time.Second

// FindReplicationFault returns why the sessions of a group's owner do not reach a standby, or the zero Message if no reason is
// known. The result is only for display.
func FindReplicationFault(g GroupPolicy, owner, standby string, onOwner, onStandby GroupReport, now time.Time) catalog.Message {
	isObserved := func(r ResourceReport) bool {
		return r.Replication.Port != 0 && r.State == StateOnline && now.Sub(r.Since) >= replicationSettleTime
	}
	for _, res := range g.Resources {
		a, b := onOwner.Resources[res.Name], onStandby.Resources[res.Name]
		if !isObserved(a) || !isObserved(b) {
			continue
		}

		x, y := a.Replication, b.Replication
		failsToDecrypt := a.FailsToDecrypt || b.FailsToDecrypt
		hasOtherVersion := x.Version != y.Version && x.Version != "" && y.Version != ""
		switch {
		case failsToDecrypt && hasOtherVersion:
			return catalog.New(catalog.ReplicationVersionsDiffer, "owner", owner, "owner_version", x.Version, "node", standby, "version", y.Version)
		case failsToDecrypt:
			return catalog.New(catalog.ReplicationNotDecrypted, "owner", owner, "node", standby)
		case x.Port == y.Port && slices.Contains(x.Unreachable, standby):
			return catalog.New(catalog.ReplicationPortClosed, "from", owner, "to", standby, "port", x.Port)
		case x.Port == y.Port && slices.Contains(y.Unreachable, owner):
			return catalog.New(catalog.ReplicationPortClosed, "from", standby, "to", owner, "port", x.Port)
		case !x.HasPartner || !y.HasPartner:
			return catalog.New(catalog.ReplicationWithoutPartner, "owner", owner, "node", standby, "port", y.Port)
		}
	}
	return catalog.Message{}
}
