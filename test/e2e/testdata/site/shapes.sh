#!/bin/sh
# Usage: shapes.sh FUNCTION [VIP]
#
# Installs one shape of TestProtectShapes on a member. /srv/shape has the application (ShapeApp.java) as app.war, and a
# self-signed certificate for app.example.
set -eu
vip=${2:-}
jvm="-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xmx96m"
catalina=/usr/share/tomcat10/bin/catalina.sh

# ---- Building blocks

# pages LINE... defines the pages of the application.
pages() { printf '%s\n' "$@" >/srv/shape/pages; }

# unit NAME LINE... writes NAME.service.
unit() {
  file=/etc/systemd/system/$1.service
  shift
  printf '%s\n' '[Install]' WantedBy=multi-user.target '[Service]' User=tomcat SuccessExitStatus=143 "$@" >"$file"
}

# tomcat NAME CONNECTORS [CONTEXT] creates a Tomcat without applications in $base, and its unit.
tomcat() {
  base=/opt/$1
  mkdir -p "$base/bin" "$base/conf/Catalina/localhost" "$base/lib" "$base/logs" "$base/temp" "$base/webapps" "$base/work"
  cp /etc/tomcat10/catalina.properties /etc/tomcat10/logging.properties "$base/conf"
  echo '<Context containerSciFilter="."/>' >"$base/conf/context.xml" # Starts faster without JSP and WebSocket.
  echo "JAVA_OPTS='$jvm'" >"$base/bin/setenv.sh"
  cat >"$base/conf/server.xml" <<END
<Server port="8005" shutdown="SHUTDOWN">
  <Listener className="org.apache.catalina.core.JreMemoryLeakPreventionListener"/>
  <Service name="Catalina">
    $2
    <Engine name="Catalina" defaultHost="localhost" jvmRoute="$(hostname)"><Host name="localhost">${3:-}</Host></Engine>
  </Service>
</Server>
END
  chown -R tomcat "$base"
  unit "$1" "Environment=CATALINA_BASE=$base" "ExecStart=$catalina run"
}

http='<Connector port="8080" redirectPort="8443"/>'
root_context='<Context path="" docBase="/srv/shape/app.war"/>'

# https [ATTRIBUTES] prints a connector for port 8443.
https() {
  cat <<END
<Connector port="8443" SSLEnabled="true" scheme="https" secure="true"><SSLHostConfig ${1:-}>
  <Certificate certificateFile="/srv/shape/tls.crt" certificateKeyFile="/srv/shape/tls.key"/>
</SSLHostConfig></Connector>
END
}

# deploy NAME... installs the application in $base under each name.
deploy() { for name; do cp /srv/shape/app.war "$base/webapps/$name.war"; done; }

# embedded NAME ARGUMENTS creates a service that has no server.xml.
embedded() {
  unit "$1" "ExecStart=/usr/bin/java $jvm -cp /srv/shape:/usr/share/tomcat10/lib/*:/usr/share/tomcat10/bin/tomcat-juli.jar ShapeApp $2"
}

nginx_site() {
  rm -f /etc/nginx/sites-enabled/default
  cat >/etc/nginx/conf.d/site.conf
}

# ---- Shapes from reports of administrators

plain() {
  tomcat app "$http"
  deploy app
  pages /app/
}

actuator() {
  plain
  pages /app/ '/app/actuator/health fails=no-mail' /app/actuator/health/readiness
}

spring_boot() {
  embedded app 'http 8080'
  pages /page /actuator/health /actuator/health/readiness
}

login_redirect() {
  tomcat app "$http" "$root_context"
  pages '/ session redirect=page' /page /status
}

https_only() {
  tomcat app "$(https)"
  deploy app
  pages /app/
}

client_certificate() {
  https_only
  tomcat app "$(https 'certificateVerification="required" truststoreFile="/srv/shape/trust.p12" truststorePassword="changeit"')"
}

https_forced() {
  https_only
  tomcat app "$http $(https)"
  cat >"$base/conf/web.xml" <<END
<web-app xmlns="https://jakarta.ee/xml/ns/jakartaee" version="6.0"><security-constraint>
  <web-resource-collection><url-pattern>/*</url-pattern></web-resource-collection>
  <user-data-constraint><transport-guarantee>CONFIDENTIAL</transport-guarantee></user-data-constraint>
</security-constraint></web-app>
END
}

nginx_in_front() {
  plain
  nginx_site <<END
server { listen 81; return 301 https://app.example/; }
server {
  listen 443 ssl;
  ssl_certificate /srv/shape/tls.crt;
  ssl_certificate_key /srv/shape/tls.key;
  location / { proxy_pass http://127.0.0.1:8080/app/; }
}
END
}

balancer_binds_vip() {
  sysctl -q net.ipv4.ip_nonlocal_bind=1
  cat >/etc/haproxy/haproxy.cfg <<END
frontend web
  mode http
  timeout client 30s
  bind $vip:8117
  http-request return status 200
END
}

port_redirect() {
  echo 'server { listen 8180; return 200; }' | nginx_site
  iptables -t nat -A PREROUTING -p tcp --dport 443 -j REDIRECT --to-ports 8180
}

# ---- Shapes from installation guides

# Jira: a forking unit with a PID file, a root context outside webapps, the page /status, and a remote database.
jira() {
  tomcat jira "$http" "$root_context"
  echo CATALINA_OPTS=-Ddatabase=jdbc:postgresql://db1:5432/postgres >>"$base/bin/setenv.sh"
  for verb in start stop; do
    printf '%s\n' '#!/bin/sh' "CATALINA_BASE=$base CATALINA_PID=$base/work/catalina.pid exec $catalina $verb" >"$base/bin/$verb-jira.sh"
  done
  chmod +x "$base"/bin/*
  unit jira Type=forking "PIDFile=$base/work/catalina.pid" "ExecStart=$base/bin/start-jira.sh" "ExecStop=$base/bin/stop-jira.sh"
  pages '/ redirect=/secure/Dashboard.jspa' '/secure/Dashboard.jspa session' /status
}

# Shibboleth IdP: Tomcat has only a loopback AJP connector, and a context file names the WAR file. Apache forwards only
# /idp, and serves its default page elsewhere. The status page refuses other machines.
shibboleth() {
  tomcat idp '<Connector protocol="AJP/1.3" address="127.0.0.1" port="8009" redirectPort="443" secretRequired="false"/>'
  echo '<Context docBase="/srv/shape/app.war" privileged="true" swallowOutput="true"/>' >"$base/conf/Catalina/localhost/idp.xml"
  pages /idp/ /idp/shibboleth '/idp/status local'
  a2enmod -q ssl proxy_ajp
  cat >/etc/apache2/sites-enabled/idp.conf <<END
<VirtualHost *:443>
  ServerName app.example
  DocumentRoot /var/www/html
  SSLEngine on
  SSLCertificateFile /srv/shape/tls.crt
  SSLCertificateKeyFile /srv/shape/tls.key
  ProxyPass /idp ajp://localhost:8009/idp retry=5
</VirtualHost>
END
}

# Apache Guacamole: the distribution's Tomcat with its welcome page, nginx for one path, and a second unit that listens
# on loopback and does not speak HTTP.
guacamole() {
  base=/var/lib/tomcat10
  deploy guacamole
  pages /guacamole/
  unit guacd 'ExecStart=/usr/bin/systemd-socket-activate --listen 127.0.0.1:4822 --accept --inetd /bin/true'
  nginx_site <<END
server {
  listen 80;
  root /var/www/html;
  location /guacamole/ { proxy_pass http://127.0.0.1:8080; proxy_buffering off; proxy_http_version 1.1; }
}
END
}

# Alfresco: three applications, of which users open one, a TLS connector that is only for Solr, and a message broker.
alfresco() {
  tomcat alfresco "$http $(https 'certificateVerification="optional"')"
  deploy ROOT alfresco share
  echo CATALINA_OPTS=-Dbroker=db1 >>"$base/bin/setenv.sh"
  pages / /alfresco/ '/share redirect=/share/' '/share/ redirect=/share/page/' '/share/page/ session fails=share-broken'
}

# Apereo CAS: an embedded Tomcat with only HTTPS. No file names its context path, and all other paths respond with 404.
cas() {
  embedded sso 'https 8443 /cas'
  pages '/cas redirect=/cas/' '/cas/ redirect=/cas/login' /cas/login
}

# ---- Shapes from the manual

# Debian's Tomcat, and a site of Apache with HTTPS. The test takes proxy.conf and the other steps from the manual.
cold_pair() {
  base=/var/lib/tomcat10
  deploy idm
  pages /idm/
  a2enmod -q ssl proxy_http
  cat >/etc/apache2/sites-enabled/idm.conf <<END
<VirtualHost *:443>
  ServerName idm.example.org
  SSLEngine on
  SSLCertificateFile /srv/shape/tls.crt
  SSLCertificateKeyFile /srv/shape/tls.key
  Include /srv/shape/proxy.conf
</VirtualHost>
END
}

# Remove what the previous shape has left.
rm -rf /opt/* /srv/flags/*
mkdir -p /srv/flags
iptables -t nat -F
sysctl -q net.ipv4.ip_nonlocal_bind=0

"$1"
systemctl daemon-reload
