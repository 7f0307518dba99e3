<%-- Only an error page accepts every method. --%>
<%@ page session="false" isErrorPage="true" %>
<%
boolean isProtected = request.getHttpServletMapping().getServletName().equals("admin")
    || request.getServerName().equalsIgnoreCase("admin.test") || request.getMethod().matches("DELETE|PURGE");
response.setHeader("X-Handler", isProtected ? "protected" : "open");
response.setHeader("X-Target", request.getRequestURI());
response.setStatus(204);
%>
