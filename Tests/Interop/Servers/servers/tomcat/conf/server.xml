<Server port="-1">
  <Service name="Catalina">
    <!-- Applications that need %2F have to allow it. -->
    <Connector address="127.0.0.1" port="@PORT@" encodedSolidusHandling="decode" allowBackslash="true"/>
    <Engine name="Catalina" defaultHost="localhost">
      <Host name="localhost" appBase="webapps"/>
    </Engine>
  </Service>
</Server>
