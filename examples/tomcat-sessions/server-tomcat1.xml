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
        <!-- Plain HTTP for clients and the cluster's probes. -->
        <Connector protocol="HTTP/1.1" port="8080"/>

        <!-- jvmRoute: appended to the id of each session. The balancer finds the Tomcat of the
             session by it. -->
        <Engine name="Catalina" defaultHost="localhost" jvmRoute="tomcat1">
            <!-- Logins are checked against these users. Who guesses passwords is locked out for a
                 while. -->
            <Realm className="org.apache.catalina.realm.LockOutRealm">
                <Realm className="org.apache.catalina.realm.UserDatabaseRealm" resourceName="UserDatabase"/>
            </Realm>
            <!-- Each session is on every node. The application takes part if its WEB-INF/web.xml
                 has <distributable/> and all that it keeps in sessions is Serializable.
                 channelSendOptions: clients do not wait until the others have the session, so a
                 crash may lose the change of the last request. With 6 they do, and then the loss of
                 any node stops all users for 6 seconds. With Tomcat's default, 8, a change can
                 overtake its session, and is lost. -->
            <Cluster className="org.apache.catalina.ha.tcp.SimpleTcpCluster" channelSendOptions="14">
                <!-- Only what has changed is sent. expireSessionsOnShutdown: when one Tomcat stops,
                     the others keep its sessions. stateTransferTimeout: a Tomcat that starts waits
                     so many seconds for the sessions of the others. -->
                <Manager className="org.apache.catalina.ha.session.DeltaManager" expireSessionsOnShutdown="false" stateTransferTimeout="20"/>
                <Channel className="org.apache.catalina.tribes.group.GroupChannel">
                    <!-- The nodes by their addresses: many networks drop the multicast that is the
                         default. -->
                    <Membership className="org.apache.catalina.tribes.membership.StaticMembershipService">
                        <LocalMember className="org.apache.catalina.tribes.membership.StaticMember" host="10.0.0.11" port="4000"/>
                        <Member className="org.apache.catalina.tribes.membership.StaticMember" host="10.0.0.12" port="4000"/>
                    </Membership>
                    <!-- Where this node receives them. -->
                    <Receiver className="org.apache.catalina.tribes.transport.nio.NioReceiver" address="10.0.0.11" port="4000" autoBind="0"/>
                    <!-- Whoever reaches that port could otherwise read sessions, and make Tomcat
                         run programs. The key is the same on every node. To make it, for
                         conf/catalina.properties, which only Tomcat may read:
                             echo session.key=$(openssl rand -hex 16) -->
                    <Interceptor className="org.apache.catalina.tribes.group.interceptors.EncryptInterceptor" encryptionKey="${session.key}"/>
                    <!-- A node that is lost is left out, as soon as it does not answer. -->
                    <Interceptor className="org.apache.catalina.tribes.group.interceptors.TcpFailureDetector"/>
                    <!-- Sends in the background. One thread keeps the order. -->
                    <Interceptor className="org.apache.catalina.tribes.group.interceptors.MessageDispatchInterceptor" maxThreads="1" maxSpareThreads="1"/>
                </Channel>
                <!-- Sends the session after each request. -->
                <Valve className="org.apache.catalina.ha.tcp.ReplicationValve"/>
                <!-- Takes what the others send. -->
                <ClusterListener className="org.apache.catalina.ha.session.ClusterSessionListener"/>
            </Cluster>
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
