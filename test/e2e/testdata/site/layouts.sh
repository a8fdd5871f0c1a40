#!/bin/sh
# Usage: layouts.sh FUNCTION [ARGUMENT]
#
# Installs or updates the software of a shopSite on a member.
set -eu
jvm="-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData -Xmx128m"

# unit NAME LINE... writes NAME.service.
unit() {
  file=/etc/systemd/system/$1.service
  shift
  printf '%s\n' '[Install]' WantedBy=multi-user.target '[Service]' User=tomcat SuccessExitStatus=143 "$@" >"$file"
}

# ---- Layouts

# The other layouts copy this configuration. server.xml already has a jvmRoute for each node.
debian() {
  printf '%s\n' 'tomcat.util.scan.StandardJarScanFilter.jarsToSkip=*.jar' shop.setting=1 >>/etc/tomcat10/catalina.properties
  echo '<Context containerSciFilter="WsSci"><Manager pathname="SESSIONS.ser"/></Context>' >/etc/tomcat10/context.xml
  sed -i '/address="0.0.0.0" port="8009"/d' /etc/tomcat10/server.xml
  cp /usr/share/tomcat10-root/default_root/index.html /var/lib/tomcat10/webapps/ROOT
}

root_war() {
  debian
  rm -r /var/lib/tomcat10/webapps/ROOT
}

# The same, but only the earlier lines of setenv.sh say where the application and a file with settings are.
options() {
  root_war
  mkdir -p /etc/shop /var/lib/tomcat10/bin
  echo 0 >/etc/shop/shop.conf
  cat >/var/lib/tomcat10/bin/setenv.sh <<'END'
SHOP=/etc/shop
CATALINA_OPTS="$CATALINA_OPTS -Dshop.apps=webapps"
CATALINA_OPTS="$CATALINA_OPTS -Dshop.config=$SHOP/shop.conf -Dshop.node=$(hostname)"
CATALINA_OPTS="$CATALINA_OPTS -Dfile.encoding=UTF-8"
END
  sed -i "s/appBase=\"webapps\"/appBase=\"\${shop.apps}\"/" /etc/tomcat10/server.xml
  grep -q shop.apps /etc/tomcat10/server.xml
}

doc_base() {
  debian
  install -d -o tomcat /etc/tomcat10/Catalina/localhost
  echo '<Context docBase="/opt/shop/war/shop.war"/>' >/etc/tomcat10/Catalina/localhost/shop.xml
}

# Directories, owners and modes are those of the package tomcat of Enterprise Linux 8.
red_hat() {
  debian
  home=/usr/share/tomcat
  install -d -g tomcat -m 775 $home /var/lib/tomcat/webapps
  install -d -g tomcat -m 770 /var/cache/tomcat /var/cache/tomcat/work /var/cache/tomcat/temp /var/log/tomcat
  cp -a /etc/tomcat10 /etc/tomcat
  cp -rL /usr/share/tomcat10/lib /usr/share/java/tomcat
  cp /usr/share/java/eclipse-jdt-core.jar /usr/share/java/tomcat
  install -D -m 644 -t $home/bin /usr/share/tomcat10/bin/*.jar
  ln -s /var/lib/tomcat/webapps /var/cache/tomcat/work /var/cache/tomcat/temp $home
  ln -s /etc/tomcat $home/conf
  ln -s /usr/share/java/tomcat $home/lib
  ln -s /var/log/tomcat $home/logs

  echo "CATALINA_HOME=\"$home\"" >/etc/tomcat/tomcat.conf
  install -D /dev/stdin /usr/libexec/tomcat/server <<END
#!/bin/sh
exec java $jvm -cp '$home/bin/*' -Dcatalina.base=$home -Dcatalina.home=$home \
  -Djava.util.logging.config.file=$home/conf/logging.properties -Djava.util.logging.manager=org.apache.juli.ClassLoaderLogManager \
  org.apache.catalina.startup.Bootstrap start
END
  unit tomcat EnvironmentFile=/etc/tomcat/tomcat.conf "ExecStart=/usr/libexec/tomcat/server start"
}

# The same with Tomcat in a real RPM package, and with 1,000 static files that root has just copied to webapps.
red_hat_rpm() {
  red_hat
  install -D -m 644 /dev/stdin /etc/rpm/macros <<END
%_dbpath /var/lib/rpm
END
  install_rpm 0 /usr/share/java/tomcat/catalina.jar

  mkdir /var/lib/tomcat/webapps/static
  for i in $(seq 1000); do echo "$i" >"/var/lib/tomcat/webapps/static/$i.txt"; done
}

# install_rpm NUMBER JAR builds and installs a release of the package tomcat, with its own web.xml and with JAR as catalina.jar.
install_rpm() {
  cat >/tmp/tomcat.spec <<END
Name: tomcat
Version: 10.1
Release: $1
Summary: test
License: test
BuildArch: noarch
AutoReqProv: no
%define __os_install_post %nil
%define _binary_payload w0.ufdio
%description
%install
install -D -m 644 -t %buildroot/usr/share/java/tomcat /usr/share/java/tomcat/*.jar
install -m 644 $2 %buildroot/usr/share/java/tomcat/catalina.jar
mkdir -p %buildroot/etc/tomcat
sed 's/<session-timeout>[0-9]*/<session-timeout>3$1/' /etc/tomcat10/web.xml >%buildroot/etc/tomcat/web.xml
%postun
systemctl try-restart tomcat
%files
/usr/share/java/tomcat
%config(noreplace) %attr(644,root,tomcat) /etc/tomcat/web.xml
END
  rpmbuild --quiet -bb --define '_topdir /tmp/rpmbuild' /tmp/tomcat.spec
  if [ "$1" = 0 ]; then rm /etc/tomcat/web.xml; fi
  rpm --upgrade --nodeps "/tmp/rpmbuild/RPMS/noarch/tomcat-10.1-$1.noarch.rpm"
}

upstream() {
  debian
  home=/opt/tomcat/apache-tomcat-0
  mkdir -p $home/logs $home/temp $home/webapps $home/work
  cp -rL /usr/share/tomcat10/bin /usr/share/tomcat10/lib $home
  cp /usr/share/java/eclipse-jdt-core.jar $home/lib/ecj-4.27.jar
  cp -rL /etc/tomcat10 $home/conf
  sed -i 's/<Server port="-1"/<Server port="8005"/' $home/conf/server.xml
  echo "JAVA_OPTS='$jvm'" >$home/bin/setenv.sh
  chown -R tomcat: $home

  link=/opt/tomcat/latest
  ln -s $home $link
  unit tomcat Type=forking "Environment=CATALINA_HOME=$link CATALINA_BASE=$link CATALINA_PID=$link/temp/pid" \
    ExecStart=$link/bin/startup.sh "ExecStop=$link/bin/shutdown.sh 60"
}

# other_version NUMBER LANGUAGE replaces the Tomcat of the layout upstream. Debian's packages of that major version are
# unpacked in /root/tomcat, and its Java is in /opt/java.
other_version() {
  home=/opt/tomcat/apache-tomcat-0
  from=/root/tomcat/usr/share/tomcat$1
  rm -r $home/bin $home/lib
  find "$from/lib" -xtype l -delete
  cp -rL "$from/bin" "$from/lib" $home
  cp /root/tomcat/usr/share/java/eclipse-jdt-core*[0-9].jar $home/lib

  cp "$from"/etc/* $home/conf
  sed -i 's,</Context>,<Manager pathname="SESSIONS.ser"/>&,' $home/conf/context.xml
  sed -i 's/<Server port="-1"/<Server port="8005"/' $home/conf/server.xml
  printf '%s\n' 'tomcat.util.scan.StandardJarScanFilter.jarsToSkip=*.jar' shop.setting=1 >>$home/conf/catalina.properties
  java=$(realpath /opt/java/bin/java)
  printf '%s\n' "JRE_HOME=${java%/bin/java}" "JAVA_OPTS='$jvm -Duser.language=$2'" 'export LANG=C.UTF-8' >$home/bin/setenv.sh
  chown -R tomcat: $home
}

jar() {
  install -d -o tomcat -g tomcat /opt/shop
  echo shop.setting=1 >/opt/shop/application.properties
  unit shop WorkingDirectory=/opt/shop "ExecStart=/usr/bin/java $jvm -jar /opt/shop/shop.jar"
}

# The package tomcat10-examples is installed. Its form login needs a user.
examples() {
  sed -i '/address="0.0.0.0" port="8009"/d' /etc/tomcat10/server.xml
  cp /usr/share/tomcat10-root/default_root/index.html /var/lib/tomcat10/webapps/ROOT
  sed -i 's,</tomcat-users>,<user username="demo" password="demo" roles="tomcat"/>&,' /etc/tomcat10/tomcat-users.xml
}

examples_war() {
  examples
  rm /etc/tomcat10/Catalina/localhost/examples.xml
}

# The package openrefine is installed. It has neither an account nor a unit.
openrefine() {
  useradd --system --create-home --home-dir /var/lib/openrefine openrefine
  unit openrefine User=openrefine "Environment='JAVA_TOOL_OPTIONS=$jvm'" \
    "ExecStart=/usr/bin/openrefine -i 0.0.0.0 -m 256M -x refine.headless=true"
}

# apache PATH forwards PATH to the application. The certificate is where certbot keeps it.
apache() {
  install -d -m 700 /etc/letsencrypt/live /etc/letsencrypt/archive
  mkdir /etc/letsencrypt/live/shop /etc/letsencrypt/archive/shop
  cat >/etc/apache2/sites-enabled/shop.conf <<END
<VirtualHost *:443>
  SSLEngine on
  SSLCertificateFile /etc/letsencrypt/live/shop/fullchain.pem
  SSLCertificateKeyFile /etc/letsencrypt/live/shop/privkey.pem
  ProxyPass $1 http://127.0.0.1:8080$1 retry=0
</VirtualHost>
END
  a2enmod -q ssl proxy_http
}

# separate DIRECTORY ID-FILE adds what an installation by hand leaves: a key and an ID for this node alone, a key that all nodes
# share.
separate() {
  umask 027
  head -c 2000 /dev/urandom >"$1/node.p12"
  echo the-only-key >"$1/site.p12"
  printf '%s\n' "instance.id=$(od -An -N4 -tx4 /dev/urandom | tr -d ' ')" "server.ssl.key-store=$1/node.p12" \
    "server.ssl.trust-store=$1/site.p12" >"$2"
  chgrp tomcat "$1/node.p12" "$1/site.p12" "$2"
}

cache() {
  unit cache User=nobody "ExecStart=/bin/sleep infinity"
  systemctl daemon-reload
}

# ---- Updates. The argument is the number of the update, and /root/catalina.jar is its new library.

# unpack_package NAME NUMBER copies an installed package to /tmp/update/NAME and raises its version.
unpack_package() {
  tree=/tmp/update/$1
  mkdir -p "$tree/DEBIAN"
  dpkg --listfiles "$1" | grep -vx -e /. -e /lib | cut -c 2- |
    tar -c -C / --no-recursion --ignore-failed-read -T - | tar -x -C "$tree"
  for file in /var/lib/dpkg/info/"$1"[.:]*; do cp "$file" "$tree/DEBIAN/${file##*.}"; done
  rm "$tree/DEBIAN/list" "$tree/DEBIAN/md5sums" # dpkg creates both.
  dpkg-query --show --showformat "Package: $1\nVersion: \${Version}\nArchitecture: \${Architecture}\nMaintainer: test\nDescription: test\n" "$1" |
    sed -E "/^Version/s/(\+update.*)?$/+update$2/" >"$tree/DEBIAN/control"
}

# The new packages change a library, a configuration file of dpkg and one of ucf.
update_debian() {
  rm -rf /tmp/update
  unpack_package libtomcat10-java "$1"
  cp /root/catalina.jar "$tree$(realpath /usr/share/tomcat10/lib/catalina.jar)"

  unpack_package tomcat10 "$1"
  sed -i "s/<session-timeout>[0-9]*/<session-timeout>3$1/" "$tree/usr/share/tomcat10/etc/web.xml"
  sed -i -e "\$agrant codeBase \"file:/update$1\" {};" -e '/file:.update/d' "$tree/etc/tomcat10/policy.d/03catalina.policy"

  for tree in /tmp/update/*; do dpkg-deb -Znone --build "$tree" >/dev/null; done
  DEBIAN_FRONTEND=noninteractive dpkg --force-confold --force-unsafe-io --install /tmp/update/*.deb
}

# The new package changes the main file, and a file that Apache reads through a link.
update_apache() {
  unpack_package apache2 "$1"
  echo "LimitRequestFields 10$1" | tee -a "$tree/etc/apache2/apache2.conf" >>"$tree/etc/apache2/mods-available/ssl.conf"
  dpkg-deb -Znone --build "$tree" >/dev/null
  DEBIAN_FRONTEND=noninteractive dpkg --force-confold --force-unsafe-io --install "$tree.deb"
}

# The new packages change the version of Java, and replace one of the public certificate authorities.
update_java_and_authorities() {
  rm -rf /tmp/update
  unpack_package openjdk-17-jre-headless "$1"
  sed -i "s/^JAVA_VERSION=.*/JAVA_VERSION=\"17.0.10$1\"/" "$tree"/usr/lib/jvm/java-17-openjdk-*/release

  unpack_package ca-certificates "$1"
  authority=$(find "$tree/usr/share/ca-certificates/mozilla" -name '*.crt' | sort | head -n 1)
  openssl req -x509 -newkey rsa:2048 -nodes -keyout /dev/null -subj "/CN=Public $1" -out "$authority" 2>/dev/null

  for tree in /tmp/update/*; do dpkg-deb -Znone --build "$tree" >/dev/null; done
  DEBIAN_FRONTEND=noninteractive dpkg --force-confold --force-unsafe-io --install /tmp/update/*.deb
  update-ca-certificates --fresh
}

# The new package changes the start script.
update_openrefine() {
  unpack_package openrefine "$1"
  echo "# Update $1" >>"$tree/usr/bin/openrefine"
  dpkg-deb -Znone --build "$tree" >/dev/null
  DEBIAN_FRONTEND=noninteractive dpkg --force-confold --force-unsafe-io --install "$tree.deb"
}

update_red_hat_rpm() {
  install_rpm "$1" /root/catalina.jar
}

# This layout has no rpm. This is what the package and its script %postun do.
update_red_hat() {
  install -m 644 /root/catalina.jar /usr/share/java/tomcat/catalina.jar
  systemctl try-restart tomcat
}

# The new version gets its own directory, with copies of the configuration and the WAR files.
update_upstream() {
  systemctl stop tomcat
  old=$(realpath /opt/tomcat/latest)
  new=/opt/tomcat/apache-tomcat-$1
  mkdir -p "$new/logs" "$new/temp" "$new/webapps" "$new/work"
  cp -r "$old/bin" "$old/lib" "$old/conf" "$new"
  cp "$old"/webapps/*.war "$new/webapps"
  cp /root/catalina.jar "$new/lib"
  chown -R tomcat: "$new"
  ln -sfn "$new" /opt/tomcat/latest
}

"$@"
