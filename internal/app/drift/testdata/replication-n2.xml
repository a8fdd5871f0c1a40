<Server><Service><Engine>
      <!-- Replicate each session to all nodes. The application needs <distributable/> in
           WEB-INF/web.xml, and all session attributes must be Serializable. channelSendOptions:
           With 14, clients do not wait for replication, so a crash can lose the changes of the last
           request. With 6, clients wait, but the failure of any node blocks all users until a
           timeout. With Tomcat's default of 8, a change can arrive before its session and is then
           lost. -->
      <Cluster className="org.apache.catalina.ha.tcp.SimpleTcpCluster" channelSendOptions="14">
          <!-- Send only the changes to a session. expireSessionsOnShutdown: Keep the sessions on
               the other nodes when one Tomcat stops. stateTransferTimeout: Number of seconds that a
               starting Tomcat waits to receive the existing sessions. -->
          <Manager className="org.apache.catalina.ha.session.DeltaManager" expireSessionsOnShutdown="false" stateTransferTimeout="20"/>
          <Channel className="org.apache.catalina.tribes.group.GroupChannel">
              <!-- List the nodes explicitly, because many networks block the multicast that Tomcat
                   uses by default. expirationTime, connectTimeout: Keep a node that pauses, as
                   during a snapshot. Tomcat never resends the sessions that an excluded node has
                   missed. -->
              <Membership className="org.apache.catalina.tribes.membership.StaticMembershipService" expirationTime="30000" connectTimeout="5000">
                  <Member className="org.apache.catalina.tribes.membership.StaticMember" host="192.0.2.1" port="4000"/>
                  <LocalMember className="org.apache.catalina.tribes.membership.StaticMember" host="192.0.2.2" port="4000"/>
              </Membership>
              <!-- The address and port on which this node receives sessions. -->
              <Receiver className="org.apache.catalina.tribes.transport.nio.NioReceiver" address="192.0.2.2" port="4000" autoBind="0"/>
              <Sender className="org.apache.catalina.tribes.transport.ReplicationTransmitter">
                  <!-- timeout: Wait for a node that pauses, instead of dropping its messages after
                       3 seconds. -->
                  <Transport className="org.apache.catalina.tribes.transport.nio.PooledParallelSender" timeout="20000"/>
              </Sender>
              <!-- Encrypt the replication traffic. Otherwise, anyone who can reach the port can
                   read sessions and run code in Tomcat. Use the same key on all nodes. Add the
                   output of this command to conf/catalina.properties, and make that file readable
                   only by Tomcat:
                       echo session.key=$(openssl rand -hex 16) -->
              <!-- replayWindowTime: Accept the messages that a pause has delayed. Older Tomcats
                   ignore this attribute. -->
              <Interceptor className="org.apache.catalina.tribes.group.interceptors.EncryptInterceptor" encryptionKey="${session.key}" replayWindowTime="60000"/>
              <!-- Exclude a node from replication as soon as it stops responding. -->
              <Interceptor className="org.apache.catalina.tribes.group.interceptors.TcpFailureDetector"/>
              <!-- Send in the background. A single thread keeps the messages in order. -->
              <Interceptor className="org.apache.catalina.tribes.group.interceptors.MessageDispatchInterceptor" maxThreads="1" maxSpareThreads="1"/>
          </Channel>
          <!-- Replicate the session after each request. -->
          <Valve className="org.apache.catalina.ha.tcp.ReplicationValve"/>
          <!-- After a failover, keep a session on this node by changing the jvmRoute in its ID. -->
          <Valve className="org.apache.catalina.ha.session.JvmRouteBinderValve"/>
          <!-- Receive session updates from the other nodes. -->
          <ClusterListener className="org.apache.catalina.ha.session.ClusterSessionListener"/>
      </Cluster>
<Host name="localhost"/></Engine></Service></Server>
