#!/bin/sh
# Usage: deploy.sh ADDRESS FILE.war
# Stops Tomcat on the node at ADDRESS, replaces the application, and starts Tomcat again.
set -eu
name=$(basename "$2" .war)
case "${2##*/}" in [!.]*.war) ;; *) echo "$2: the file name must have the form NAME.war" >&2 && exit 2 ;; esac
# The application's directory is removed too, because Tomcat would keep using a partly unpacked one.
app=/var/lib/tomcat10/webapps/$name
# Copy the file first. If the copy fails, Tomcat keeps running with the previous version.
scp "$2" "root@$1:had-deploy.war"
ssh "root@$1" "systemctl stop tomcat10 && rm -rf '$app' && cp had-deploy.war '$app.war' &&
	rm had-deploy.war && systemctl start tomcat10"
