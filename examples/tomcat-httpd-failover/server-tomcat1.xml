<?xml version="1.0" encoding="UTF-8"?>
<!-- Tomcat on tomcat1, for group idm. Printed by `hactl config render server.xml`. The nodes differ
     in jvmRoute and address only. Whoever has a server.xml already needs the connectors and the
     line with jvmRoute. -->
<!-- port: no port at which anybody could stop Tomcat. The cluster stops it through the operating
     system. -->
<Server port="-1">
    <!-- With these two an application that is replaced leaves no memory behind, ... -->
    <Listener className="org.apache.catalina.core.JreMemoryLeakPreventionListener"/>
    <!-- ... and no threads. -->
    <Listener className="org.apache.catalina.core.ThreadLocalLeakPreventionListener"/>
    <!-- The users of tomcat-users.xml, for applications that let Tomcat check their logins. If the
         server.xml that you replace has another Realm or more resources, such as a database, take
         them over. -->
    <GlobalNamingResources>
        <Resource name="UserDatabase" auth="Container" type="org.apache.catalina.UserDatabase" factory="org.apache.catalina.users.MemoryUserDatabaseFactory" pathname="conf/tomcat-users.xml"/>
    </GlobalNamingResources>
    <Service name="Catalina">
        <!-- Plain HTTP for the cluster's probes. address: nobody else reaches it. -->
        <Connector protocol="HTTP/1.1" port="8080" address="127.0.0.1"/>
        <!-- AJP for the balancer. address: of this node only. secret: whoever does not know it is
             refused. It is the one of httpd, in conf/catalina.properties, which only Tomcat may
             read:
                 ajp.secret=SECRET -->
        <Connector protocol="AJP/1.3" port="8009" address="10.0.0.11" secret="${ajp.secret}"/>

        <!-- jvmRoute: appended to the id of each session. The balancer finds the Tomcat of the
             session by it. -->
        <Engine name="Catalina" defaultHost="localhost" jvmRoute="tomcat1">
            <!-- Logins are checked against these users. Who guesses passwords is locked out for a
                 while. -->
            <Realm className="org.apache.catalina.realm.LockOutRealm">
                <Realm className="org.apache.catalina.realm.UserDatabaseRealm" resourceName="UserDatabase"/>
            </Realm>
            <!-- unpackWARs: a new WAR is unpacked once. autoDeploy: it is taken when Tomcat starts,
                 not while clients work. -->
            <Host name="localhost" appBase="webapps" unpackWARs="true" autoDeploy="false">
                <!-- Who asked for what. At the end: the microseconds that it took (Tomcat 9:
                     milliseconds), and the session with its jvmRoute. maxDays: by default Tomcat
                     keeps all of it, and the cluster's probes alone can write 20 MB a day. -->
                <Valve className="org.apache.catalina.valves.AccessLogValve" maxDays="30" pattern="%h %t &quot;%r&quot; %s %b %D %S"/>
            </Host>
        </Engine>
    </Service>
</Server>
