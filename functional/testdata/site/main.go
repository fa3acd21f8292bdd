// Command site is a web application for tests of the ingress: site NAME [[ADDRESS:]PORT]. It takes the
// socket of a socket unit, if it gets one.
//
//	/        answers with NAME and the caller's address, as the proxy has told it
//	/slow?D  does so after the duration D
//	/events  sends a server-sent event each 100 ms
//	/ws      returns each message of a WebSocket
//	/echo?T  answers with T
//	/headers returns the request's headers
//	/error   answers with status 500, as / does while /run/NAME.broken exists
//	/order   answers with status 500 unless the body is "good", and while /run/NAME.full exists
//	/page    shows what a browser gets from all of these
//
// See [withFault] for its bad versions. It ends at once when it is told to stop, so only the ingress can keep
// requests from failing.
package main

import (
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"golang.org/x/net/websocket"
)

const page = `<!doctype html><title>site</title><script>
const events = new Promise(done => { const s = new EventSource("/events"); s.onmessage = e => { s.close(); done(e.data) } });
const echo = new Promise(done => { const s = new WebSocket("wss://" + location.host + "/ws"); s.onopen = () => s.send("hello"); s.onmessage = e => done(e.data) });
Promise.all([events, echo]).then(seen => fetch("/saw?" + [isSecureContext, performance.getEntries()[0].nextHopProtocol, ...seen].join()));
</script>`

func main() {
	name, port := os.Args[1], "8080"
	if len(os.Args) > 2 {
		port = os.Args[2]
	}
	answer := func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		if _, err := os.Stat("/run/" + name + ".broken"); err == nil || r.URL.Path == "/error" {
			log.Print("a request fails")
			w.WriteHeader(http.StatusInternalServerError)
		}
		fmt.Fprintln(w, name, r.Header.Get("X-Forwarded-For"))
	}
	http.HandleFunc("/", answer)
	http.HandleFunc("/order", func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if _, err := os.Stat("/run/" + name + ".full"); err == nil || string(body) != "good" {
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	http.HandleFunc("/slow", func(w http.ResponseWriter, r *http.Request) {
		log.Print("slow request begins")
		d, _ := time.ParseDuration(r.URL.RawQuery)
		time.Sleep(d)
		answer(w, r)
	})
	http.HandleFunc("/events", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		for i := 0; r.Context().Err() == nil; i++ {
			fmt.Fprintf(w, "data: event%d\n\n", i)
			w.(http.Flusher).Flush()
			time.Sleep(100 * time.Millisecond)
		}
	})
	http.Handle("/ws", websocket.Handler(func(c *websocket.Conn) {
		for text := ""; websocket.Message.Receive(c, &text) == nil && websocket.Message.Send(c, text) == nil; {
		}
	}))
	http.HandleFunc("/echo", func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.URL.RawQuery) })
	http.HandleFunc("/headers", func(w http.ResponseWriter, r *http.Request) { r.Header.Write(w) })
	http.HandleFunc("/page", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, page) })
	http.HandleFunc("/saw", func(_ http.ResponseWriter, r *http.Request) { log.Print("the browser saw ", r.URL.RawQuery) })
	if os.Getenv("LISTEN_FDS") == "" {
		if !strings.Contains(port, ":") {
			port = ":" + port
		}
		log.Fatal(http.ListenAndServe(port, withFault(name, http.DefaultServeMux)))
	}
	listener, err := net.FileListener(os.NewFile(3, "socket"))
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(http.Serve(listener, nil))
}
