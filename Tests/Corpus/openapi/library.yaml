openapi: 3.1.0
info: { title: Library, version: "1" }
servers:
  - url: https://{region}.example.org/{version}
    variables:
      region: { default: eu, enum: [eu, us] }
      version: { default: v1 }
security:
  - readerKey: []
x-staff: &staff
  security:
    - accounts: [books.write]
paths:
  /books:
    get: { operationId: listBooks, summary: Lists the books, security: [] }
    post:
      <<: *staff
      operationId: addBook
  /books/new:
    get: { operationId: newBooks, security: [{}, { readerKey: [] }] }
  /books/{id}:
    $ref: "#/components/pathItems/book"
  /books/{id}.epub:
    get: { operationId: download, security: [{ password: [] }, { accounts: [books.read] }] }
  /{kind}/mine:
    get: { operationId: listOwn }
  /loans/{id}:renew:
    post: { operationId: renew, security: [{ readerKey: [], session: [] }] }
components:
  pathItems:
    book:
      get: { operationId: getBook, security: [] }
      head: { operationId: hasBook }
      delete: { <<: *staff, operationId: removeBook }
  schemas:
    Shelf: { properties: { next: { $ref: "#/components/schemas/Shelf" } } }
  securitySchemes:
    readerKey: { type: apiKey, in: header, name: X-Reader }
    session: { type: apiKey, in: cookie, name: session }
    password: { type: http, scheme: basic }
    accounts: { type: openIdConnect, openIdConnectUrl: "https://id.example.org/.well-known/openid-configuration" }
