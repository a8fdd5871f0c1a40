package drift

import (
	"testing"

	"hacluster/internal/app/installation"
)

func TestSpareCopyIsNotCompared(t *testing.T) {
	for name, isSpare := range map[string]bool{
		"server-old.xml": true, "old-server.xml": true, "server.xml.before-ssl": true, "server.xml.new": true, "server.xml_anna": true, "audit.log.1": true,
		"shop.properties": false, "cert.pem.key": false, "a.conf.conf": false, "other.xml.new": false,
		"users.xml.prod": false, "cert.pem.next": false, "a.conf.test": false,
	} {
		t.Run(name, func(t *testing.T) {
			p := newTomcatPair(t)
			for _, n := range []*node{p.n1, p.n2} {
				n.write(t, "conf/cert.pem", "")
				n.write(t, "conf/a.conf", "")
				n.write(t, "conf/users.xml", "<users/>")
				n.write(t, "conf/context.xml", `<Context><Realm pathname="conf/users.xml.prod"/></Context>`)
				n.installed[0].Paths = append(n.installed[0].Paths, n.path("conf/*.next"))
				n.installed[0].Env = map[string]string{"JAVA_OPTS": "-Dconfig=conf/a.conf.test"}
			}
			p.scan()

			p.n1.write(t, "conf/"+name, "<Server/>")
			if isSpare {
				p.expect()
			} else {
				p.expect(name + " behind")
			}
		})
	}
}

func TestSpareCopyCountsWhenItIsUsed(t *testing.T) {
	p := newTomcatPair(t)
	p.scan()
	p.n1.write(t, "conf/server.xml.new", "one")
	p.expect()

	// The other member must not see a removal.
	inventory := p.n1.detector.HandleRequest(t.Context(), "n2", Request{Group: "idm", Version: InventoryVersion}).Inventory
	if file := inventory.Files["tomcat|$CATALINA_BASE/conf/server.xml.new"]; file.Sum == absent {
		t.Errorf("the inventory has %+v", file)
	}

	// Apache reads every file of an included directory.
	p.n1.installed[0].Kind, p.n2.installed[0].Kind = installation.Apache, installation.Apache
	p.scan()
	p.n1.write(t, "conf/server.xml.new", "two")
	p.expect("server.xml.new behind")
}
