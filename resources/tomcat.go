package resources

import "hacluster/internal/schema"

// KindTomcat is a Tomcat that runs as a systemd unit or as a service of Windows.
const KindTomcat Kind = "tomcat"

var tomcatType = Type{Kind: KindTomcat, Keys: []string{"unit", "exclusive", "freeze_timeout"},
	Required:       []string{"unit"},
	Parse:          func(t *schema.Table, s *Spec) { s.Unit = t.Unit("unit", "") },
	ForeignKeyHint: inUnit, UsesJournal: true, Calls: CallPolicy{TimesOutStart: true}}
