package resources

import "hacluster/config/strict"

// KindTomcat is a Tomcat that runs as a systemd unit or as a service of Windows.
const KindTomcat Kind = "tomcat"

var tomcatType = Type{Kind: KindTomcat, Keys: []string{"unit", "exclusive", "freeze_timeout"},
	Needs:   []string{"unit"},
	Parse:   func(t *strict.Table, s *Spec) { s.Unit = strict.Unit(t, "unit", "") },
	Instead: inUnit, Journal: true, Calls: Calls{BoundsStart: true}}
