package installation

import (
	"maps"
	"os"
	"testing"
	"testing/fstest"
)

func readStorageOf(t *testing.T, changes map[string]string) SessionStorage {
	return CombinedStorage(readServerOf(t, changes).Applications)
}

func readServerOf(t *testing.T, changes map[string]string) Server {
	files := map[string]string{
		"conf/server.xml":             `<Server><Service><Engine><Host name="localhost"/></Engine></Service></Server>`,
		"conf/web.xml":                `<web-app xmlns="https://jakarta.ee/xml/ns/jakartaee"/>`,
		"webapps/idm/WEB-INF/web.xml": `<web-app><distributable/></web-app>`,
	}
	maps.Copy(files, changes)
	tree, base := fstest.MapFS{}, t.TempDir()
	for name, text := range files {
		tree[name] = &fstest.MapFile{Data: []byte(text)}
	}
	if err := os.CopyFS(base, tree); err != nil {
		t.Fatal(err)
	}
	server, _ := ReadServer(JVM{Options: []string{"-Dcatalina.base=" + base}})
	return server
}

func TestReadSessionStorage(t *testing.T) {
	const (
		global     = "conf/context.xml"
		saves      = `<Context><Manager pathname="SESSIONS.ser"/></Context>`
		disabled   = `<Context><Manager pathname=""/></Context>`
		tomcat9    = `<web-app xmlns="http://xmlns.jcp.org/xml/ns/javaee"/>`
		clustered  = `<Server><Service><Engine><Cluster/><Host name="localhost"/></Engine></Service></Server>`
		persistent = `<Context><Manager className="org.apache.catalina.session.PersistentManager">` +
			`<Store className="org.apache.catalina.session.`
	)
	type files = map[string]string
	for name, c := range map[string]struct {
		files files
		want  SessionStorage
	}{
		"Tomcat 10":          {nil, StorageLocal},
		"Tomcat 9":           {files{"conf/web.xml": tomcat9}, StorageSaved},
		"Tomcat 9, disabled": {files{"conf/web.xml": tomcat9, global: disabled}, StorageLocal},
		"global":             {files{global: saves}, StorageSaved},
		"in the application": {files{"webapps/idm/META-INF/context.xml": saves}, StorageSaved},
		"descriptor wins":    {files{global: saves, "conf/Catalina/localhost/idm.xml": disabled}, StorageLocal},
		"other directory":    {files{global: saves, "webapps/idm/META-INF/context.xml": `<Context workDir="/w"/>`}, StorageSaved},
		"cluster":            {files{"conf/server.xml": clustered}, StorageReplicated},
		"Manager in cluster": {files{"conf/server.xml": clustered, global: saves}, StorageSaved},
		"not distributable":  {files{"conf/server.xml": clustered, "webapps/b/WEB-INF/web.xml": "<web-app/>"}, StorageLocal},
		"database":           {files{global: persistent + `DataSourceStore"/></Manager></Context>`}, StorageExternal},
		"file store":         {files{global: persistent + `FileStore"/></Manager></Context>`}, StorageLocal},
		"third party":        {files{global: `<Context><Manager className="org.redisson.Manager"/></Context>`}, StorageExternal},
		"unreadable":         {files{"conf/server.xml": "<"}, StorageUnknown},
	} {
		if got := readStorageOf(t, c.files); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func FuzzContextXML(f *testing.F) {
	f.Add(`<Context workDir="w"><Manager pathname="x"><Store className="y"/></Manager></Context>`)
	f.Fuzz(func(t *testing.T, text string) {
		if readStorageOf(t, map[string]string{"conf/context.xml": text, "conf/web.xml": text}) == StorageUnknown {
			t.Error("the application was not classified")
		}
	})
}

func TestManagersThatLoseLogins(t *testing.T) {
	for _, c := range []struct {
		cluster, manager, login string
		drops, overrides        bool
	}{
		{manager: `<Manager pathname="SESSIONS.ser"/>`, login: "FORM", drops: true},
		{manager: `<Manager pathname="SESSIONS.ser"/>`, login: "BASIC"},
		{manager: `<Manager pathname="SESSIONS.ser" persistAuthentication="true"/>`, login: "FORM"},
		{cluster: "<Cluster/>", login: "FORM"},
		{cluster: "<Cluster/>", manager: `<Manager pathname="SESSIONS.ser"/>`, overrides: true},
		{cluster: "<Cluster/>", manager: `<Manager className="org.apache.catalina.ha.session.DeltaManager"/>`},
	} {
		app := readServerOf(t, map[string]string{
			"conf/server.xml":  "<Server><Service><Engine>" + c.cluster + `<Host name="localhost"/></Engine></Service></Server>`,
			"conf/context.xml": "<Context>" + c.manager + "</Context>",
			"webapps/idm/WEB-INF/web.xml": "<web-app><distributable/><login-config><auth-method>" + c.login +
				"</auth-method></login-config></web-app>",
		}).Applications[0]
		if app.DropsLogins != c.drops || app.OverridesCluster != c.overrides {
			t.Errorf("%+v: %+v", c, app)
		}
	}
}
