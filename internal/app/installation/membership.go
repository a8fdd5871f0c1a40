package installation

import (
	"cmp"
	"strconv"
	"strings"
	"time"
)

// clusterElement holds the relevant parts of a <Cluster>.
type clusterElement struct {
	Membership struct {
		Class          string `xml:"className,attr"`
		ExpirationTime string `xml:"expirationTime,attr"`
		DropTime       string `xml:"dropTime,attr"`
	} `xml:"Channel>Membership"`
	Receiver struct {
		Port string `xml:"port,attr"`
	} `xml:"Channel>Receiver"`
}

// Tomcat's defaults for dropTime (McastService) and expirationTime (the other membership services).
const (
	defaultDropTime       = 3 * time.Second
	defaultExpirationTime = 5 * time.Second
)

// membershipTimeout returns how long Tomcat keeps replicating to a member that does not respond.
func (r *serverReader) membershipTimeout(c *clusterElement) time.Duration {
	value, byDefault := c.Membership.ExpirationTime, defaultExpirationTime
	if class := c.Membership.Class; class == "" || strings.HasSuffix(class, ".McastService") {
		value, byDefault = c.Membership.DropTime, defaultDropTime
	}

	millis, err := strconv.ParseInt(ExpandProperties(value, r.Properties.Public), 10, 32)
	if err != nil || millis <= 0 {
		return byDefault
	}
	return time.Duration(millis) * time.Millisecond
}

// receiverPort returns the port at which Tomcat receives sessions, or 0 if that is unknown.
func (r *serverReader) receiverPort(c *clusterElement) uint16 {
	const byDefault = "4000"
	port, err := strconv.ParseUint(ExpandProperties(cmp.Or(c.Receiver.Port, byDefault), r.Properties.Public), 10, 16)
	if err != nil {
		return 0
	}
	return uint16(port)
}

// ReceiverPort returns the ReceiverPort of the first application that replicates sessions, or 0.
func ReceiverPort(apps []Application) (port uint16) {
	for _, app := range apps {
		port = cmp.Or(port, app.ReceiverPort)
	}
	return port
}

// MembershipTimeout returns the shortest MembershipTimeout among the applications that replicate sessions, or 0.
func MembershipTimeout(apps []Application) (shortest time.Duration) {
	for _, app := range apps {
		shortest = cmp.Or(min(shortest, app.MembershipTimeout), shortest, app.MembershipTimeout)
	}
	return shortest
}
