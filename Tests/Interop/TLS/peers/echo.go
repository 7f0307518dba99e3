// Sends random bytes through a full and a resumed connection, and fails unless they come back.
//
//	echo PORT HOST SUITE CERTIFICATE
package main

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log"
	"os"
	_ "unsafe"
)

// Go has no setting for the suites of TLS 1.3.
//
//go:linkname suites crypto/tls.defaultCipherSuitesTLS13
var suites []uint16

//go:linkname suitesWithoutAES crypto/tls.defaultCipherSuitesTLS13NoAES
var suitesWithoutAES []uint16

func must[Value any](value Value, err error) Value {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	config := &tls.Config{
		ServerName: os.Args[2], RootCAs: x509.NewCertPool(), ClientSessionCache: tls.NewLRUClientSessionCache(1),
	}
	config.RootCAs.AppendCertsFromPEM(must(os.ReadFile(os.Args[4])))
	for _, suite := range tls.CipherSuites() {
		if suite.Name == os.Args[3] {
			config.CipherSuites = []uint16{suite.ID}
			config.MaxVersion = suite.SupportedVersions[0]
			suites, suitesWithoutAES = config.CipherSuites, config.CipherSuites
		}
	}
	sent := make([]byte, 1<<20)
	must(rand.Read(sent))
	for _, isResumed := range []bool{false, true} {
		connection := must(tls.Dial("tcp", "127.0.0.1:"+os.Args[1], config))
		go func() {
			must(connection.Write(sent))
			must(0, connection.CloseWrite())
		}()
		if !bytes.Equal(must(io.ReadAll(connection)), sent) {
			log.Fatal("the echo differs")
		}
		if connection.ConnectionState().DidResume != isResumed {
			log.Fatal("the session is not resumed")
		}
	}
	os.Stdout.WriteString("echo intact\n")
}
