<?xml version="1.0" encoding="UTF-8"?>
<web-app xmlns="https://jakarta.ee/xml/ns/jakartaee" version="6.0">
    <!-- Tomcat replicates the sessions of this application only if it is marked as distributable. -->
    <distributable/>
</web-app>
