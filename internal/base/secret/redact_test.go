package secret

import (
	"fmt"
	"strings"
	"testing"
)

func TestRedact(t *testing.T) {
	const code = "at org.idm.TokenFilter.doFilter(TokenFilter.java:12)"
	for text, want := range map[string]string{
		`<Certificate certificateKeystorePassword="x1"/>`: `<Certificate certificateKeystorePassword="(hidden)"/>`,
		`keystorePass="a b'c;\"d" port="8443"`:            `keystorePass="(hidden)" port="8443"`,
		"DB_PASS=x1 bypass=on":                            "DB_PASS=(hidden) bypass=on",
		"https://u:a@b@h/ for a@b":                        "https://u:(hidden)@h/ for a@b",
		"jdbc:oracle:thin:idm/x1@//db:1521/a":             "jdbc:oracle:thin:idm/(hidden)@//db:1521/a",
		"pwd=a,b;c 7":                                     "pwd=(hidden) 7",
		`<ws:Password Type="text">a b</ws:Password>`:      `<ws:Password Type="text">(hidden)</ws:Password>`,
		"Authorization: Basic aWRtOmdlaGVpbQ== x":         "Authorization: Basic (hidden) x",
		"GET /idm/;jsessionid=0A1B.tomcat1 200":           "GET /idm/;jsessionid=(hidden) 200",
		`keystorePass="changeit" port="8443"`:             `keystorePass="(hidden)" port="8443"`,
		"java -Djavax.net.ssl.keyStorePassword=x1 -Da=b":  "java -Djavax.net.ssl.keyStorePassword=(hidden) -Da=b",
		"jdbc:postgresql://idm:geheim@db1/idm":            "jdbc:postgresql://idm:(hidden)@db1/idm",
		`{"client_secret": "x1", "id": 7}`:                `{"client_secret": "(hidden)", "id": 7}`,
		"password: x1":                                    "password: (hidden)",
		"error at /h?Key=s3cret&full=1 key=a":             "error at /h?Key=(hidden)&full=1 key=a",
		"<p>/h?a=1&amp;key=s</p>no-db":                    "<p>/h?a=1&amp;key=(hidden)",
		"/h;v=1?key=a<b":                                  "/h;v=1?key=(hidden)",
		"argument: -Ddb[0].password=a b":                  "argument: -Ddb[0].password=(hidden)",
		`"-DdbPass=a b" -Xmx1g`:                           `"-DdbPass=(hidden) -Xmx1g`,
		"jdbc:sqlserver://db;password={a b}":              "jdbc:sqlserver://db;password=(hidden)",
		"jdbc:mysql://u:a/b@h":                            "jdbc:mysql://u:(hidden)@h",
		"http://h:8080/users/a@b":                         "http://h:8080/users/a@b",
		`The reference to entity "x1" must end`:           `The reference to entity "(hidden)" must end`,
		code:                                              code,
		"http://127.0.0.1:8080/idm":                       "http://127.0.0.1:8080/idm",
	} {
		if got := Redact(text); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	for name, want := range map[string]bool{"keystorePass": true, "truststorePass": true, "bypass": false,
		"password_file": false, "port": false} {
		if IsSensitiveName(name) != want {
			t.Errorf("%s is secret: %v", name, !want)
		}
	}
}

func TestRedactKnown(t *testing.T) {
	known := map[string]string{"none": "", "token": "geheim", "hook": "x/geheim/7", "old": "geheim2"}
	if got := RedactKnown("at x/geheim/7 with geheim and geheim2", known); got != "at $hook with $token and $old" {
		t.Error(got)
	}
}

func TestRedactKnownMatchesSingleLines(t *testing.T) {
	known := map[string]string{"KEY": "first-line\n  second-line\n1\n"}
	if got := RedactKnown("first-line second-line 1", known); got != "$KEY $KEY 1" {
		t.Error(got)
	}
}

// Tomcat logs the options of Java at each start, and an error page may repeat the headers of a request.
func TestRedactJavaOptionsAndCookies(t *testing.T) {
	for _, text := range []string{"-DDB_PWD=s3cr3t", "-Dpass=s3cr3t", "Cookie: theme=dark; SESSION=s3cr3t; remember-me=s3cr3t"} {
		if got := Redact(text); strings.Contains(got, "s3cr3t") {
			t.Errorf("%q became %q", text, got)
		}
	}
}

func TestRedactAbbreviatedNames(t *testing.T) {
	for _, name := range strings.Fields(`dbPass db.pw DB_PW dbpw dbpass dbPwd ldap.bindPW smtp-pass mail.pswd jdbcPsw pw db.pass2
		dbPassEnc keystore.passcode aws.creds`) {
		for _, format := range []string{"java -D%s=s3cr3t -Xmx1g", "%s=s3cr3t", `<Resource %s="s3cr3t"/>`, "property [%s] to [s3cr3t]"} {
			if got := Redact(fmt.Sprintf(format, name)); strings.Contains(got, "s3cr3t") {
				t.Errorf("got %s", got)
			}
		}
	}
	for _, name := range strings.Fields("adminpass ldappw jwt.key licenseKey hsm.pin smtp.auth hash.salt") {
		if got := Redact("-D" + name + "=s3cr3t"); strings.Contains(got, "s3cr3t") {
			t.Errorf("got %s", got)
		}
	}
}

func TestRedactMessagesOfTomcat(t *testing.T) {
	for _, text := range []string{
		"Command line argument: -DdbPass=two s3cr3t words",
		"命令行参数：       -Ddb.pw=two s3cr3t",
		"Match [Server/Service/Connector] failed to set property [password] to [s3cr3t]",
		"Match [Server/Service/Connector] failed to set property [keystorPas] to [a] s3cr3t]",
		"La correspondance [Context/Manager] n'a pu fixer la propriété [motDePasse] à [s3cr3t]",
		"マッチしたパターン [Server/Service/Connector] でプロパティ [kennwort] に [s3cr3t] を設定できません。",
		"Error setting property [connectionPassword] to [s3cr3t] on class [a.B]",
		"[SetAllPropertiesRule]{Server/Service/Connector} Setting property 'secret' to 's3cr3t' did not find a matching property.",
	} {
		if got := Redact(text); strings.Contains(got, "s3cr3t") {
			t.Errorf("got %s", got)
		}
	}
	for _, text := range []string{
		"Command line argument: -Djdk.tls.ephemeralDHKeySize=2048",
		"-Djavax.net.ssl.keyStore=/srv/tls.p12 -Dcatalina.base=/var/lib/tomcat10",
		"passive=true compass=north passes=3",
		"Servlet.service() for servlet [token] in context with path [/shop] threw exception [no database]",
		"java.io.IOException: keystore password was incorrect",
	} {
		if got := Redact(text); got != text {
			t.Errorf("got %s", got)
		}
	}
}
