<web-app xmlns="https://jakarta.ee/xml/ns/jakartaee" version="6.0" metadata-complete="true">
  <servlet><servlet-name>admin</servlet-name><jsp-file>/handler.jsp</jsp-file></servlet>
  <servlet><servlet-name>open</servlet-name><jsp-file>/handler.jsp</jsp-file></servlet>
  <servlet-mapping><servlet-name>admin</servlet-name><url-pattern>/admin/*</url-pattern></servlet-mapping>
  <servlet-mapping><servlet-name>open</servlet-name><url-pattern>/*</url-pattern></servlet-mapping>
</web-app>
