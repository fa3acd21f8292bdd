// Command store takes the orders of package customers on port 8080.
//
//	store files DIR          writes each order to a file, without fsync
//	store synced DIR         does so with fsync
//	store rename DIR         adds it to a file that it replaces by rename, without fsync
//	store keys DIR HOST      passes it to the store at HOST, unless DIR has its idempotency key
//	store sql N COMMAND...   inserts it through one of N sessions of psql or sqlite3
//	store relay HOST         resolves HOST anew for each request, and passes it to the store there
package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

type store interface {
	add(id string) error
	list(from string) ([]string, error)
}

func main() {
	server := http.Server{Addr: ":8080"}
	switch os.Args[1] {
	case "files":
		server.Handler = handler(directory(os.Args[2]))
	case "synced":
		server.Handler = handler(syncedDirectory{directory(os.Args[2])})
	case "rename":
		server.Handler = handler(openRenamedLists(os.Args[2]))
	case "keys":
		client := &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
		server.Handler = handler(keyedStore{dir: os.Args[2], url: "http://" + os.Args[3] + server.Addr, client: client})
	case "sql":
		count, err := strconv.Atoi(os.Args[2])
		check(err)
		server.Handler = handler(openDatabase(count, os.Args[3:]))
	case "relay":
		proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: os.Args[2] + server.Addr})
		proxy.Transport = &http.Transport{DisableKeepAlives: true}
		server.Handler = proxy
	default:
		log.Fatalf("unknown mode %s", os.Args[1])
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	go func() {
		if err := server.ListenAndServe(); err != http.ErrServerClosed {
			log.Fatal(err)
		}
	}()
	<-ctx.Done()
	check(server.Shutdown(context.Background()))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func handler(s store) http.HandlerFunc {
	var bursts burster
	return func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/burst" {
			bursts.ServeHTTP(w, r)
			return
		}
		var ids []string
		body, err := io.ReadAll(r.Body)
		if r.Method == http.MethodGet || r.Method == http.MethodOptions { // the ingress probes with either
			ids, err = s.list(r.FormValue("from"))
		} else if err == nil {
			err = s.add(string(body))
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		fmt.Fprintln(w, strings.Join(ids, "\n"))
	}
}

type directory string

// content is too long for btrfs to keep it among its metadata.
func content(id string) string { return strings.Repeat(id, 150) }

func (d directory) add(id string) error {
	return os.WriteFile(filepath.Join(string(d), filepath.Base(id)), []byte(content(id)), 0o644)
}

// list leaves out the files that lack their content.
func (d directory) list(from string) (ids []string, err error) {
	entries, err := os.ReadDir(string(d))
	for _, e := range entries {
		if e.Name() < from || e.IsDir() {
			continue
		}
		text, err := os.ReadFile(filepath.Join(string(d), e.Name()))
		if err != nil {
			return nil, err
		}
		if string(text) == content(e.Name()) {
			ids = append(ids, e.Name())
		}
	}
	return ids, err
}

// session is a database's client program, which must end at its first error.
type session struct {
	in  io.Writer
	out *bufio.Scanner
}

// database has the idle sessions.
type database chan session

func openDatabase(count int, argv []string) database {
	d := make(database, count)
	for range count {
		cmd := exec.Command(argv[0], argv[1:]...)
		cmd.Stderr = os.Stderr
		in, err := cmd.StdinPipe()
		check(err)
		out, err := cmd.StdoutPipe()
		check(err)
		check(cmd.Start())
		d <- session{in, bufio.NewScanner(out)}
	}
	d.query("CREATE TABLE IF NOT EXISTS orders (id text PRIMARY KEY)")
	return d
}

// query returns after the commit. It ends the store if the statement fails.
func (d database) query(statement string) (rows []string) {
	s := <-d
	defer func() { d <- s }()
	fmt.Fprintf(s.in, "%s;\nSELECT 'done';\n", statement)
	for s.out.Scan() {
		if s.out.Text() == "done" {
			return rows
		}
		rows = append(rows, s.out.Text())
	}
	log.Fatalf("%s: the session has ended", statement)
	return nil
}

func quote(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }

func (d database) add(id string) error {
	d.query("INSERT INTO orders VALUES (" + quote(id) + ")")
	return nil
}

func (d database) list(from string) ([]string, error) {
	return d.query("SELECT id FROM orders WHERE id >= " + quote(from)), nil
}
