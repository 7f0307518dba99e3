// A backend for isolation.py that speaks HTTP/2 without TLS, and HTTP/1.1 for nginx.
package main

import (
	"io"
	"log"
	"net/http"
	"os"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/h2c"
)

func main() {
	http.HandleFunc("/test.App/Echo", func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		time.Sleep(100 * time.Millisecond)
		w.Write(body)
	})
	http.HandleFunc("/test.App/Stall", func(w http.ResponseWriter, r *http.Request) {
		<-r.Context().Done()
	})
	http.HandleFunc("/test.App/Stream", func(w http.ResponseWriter, r *http.Request) {
		for part := make([]byte, 65536); ; {
			if _, err := w.Write(part); err != nil {
				return
			}
		}
	})
	handler := h2c.NewHandler(http.DefaultServeMux, &http2.Server{})
	log.Fatal(http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), handler))
}
