// What visit.py does: visit URL
package main

import (
	"bytes"
	"fmt"
	"io"
	"log"
	"math/rand"
	"net/http"
	"os"
)

const target = "/target//a%2Fb;c?d=//e"

func ask(method string, url string, body io.Reader) []byte {
	request, err := http.NewRequest(method, url, body)
	if err != nil {
		log.Fatal(err)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		log.Fatal(err)
	}
	defer response.Body.Close()
	content, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode/100 != 2 {
		log.Fatal(method, " ", url, ": ", response.Status, " ", err)
	}
	return content
}

func store(url string, content []byte, body io.Reader) {
	ask("PUT", url, body)
	if !bytes.Equal(ask("GET", url, nil), content) {
		log.Fatal(url, " has other content")
	}
}

func main() {
	url := os.Args[1]
	for number := 0; number < 60; number++ {
		content := []byte(fmt.Sprint("go ", number))
		store(fmt.Sprint(url, "/go-", number), content, bytes.NewReader(content))
	}
	large := make([]byte, 2_000_000)
	rand.Read(large)
	store(url+"/go-large", large, bytes.NewReader(large))
	// A reader of no known length makes chunks.
	store(url+"/go-pieces", large, io.MultiReader(bytes.NewReader(large)))
	if found := string(ask("GET", url+target, nil)); found != target {
		log.Fatal("target: ", found)
	}
}
