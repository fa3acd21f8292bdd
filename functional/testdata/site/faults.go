package main

import (
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// withFault makes the site respond as the variable FAULT says: with a status, or as in the cases below.
// With UPSTREAM, it is a proxy of that address.
// It also hangs while /run/NAME.hung has its process number, and fails each fifth request while
// /run/NAME.flaky exists.
func withFault(name string, next http.Handler) http.Handler {
	fault := os.Getenv("FAULT")
	status, _ := strconv.Atoi(fault)
	if upstream := os.Getenv("UPSTREAM"); upstream != "" {
		next = httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: upstream})
	}
	began := time.Now()
	var requests atomic.Int64
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		hung, _ := os.ReadFile("/run/" + name + ".hung")
		_, notFlaky := os.Stat("/run/" + name + ".flaky")
		n := requests.Add(1)
		switch {
		case status != 0:
			w.WriteHeader(status)
		case fault == "hangs", strings.TrimSpace(string(hung)) == strconv.Itoa(os.Getpid()):
			<-r.Context().Done()
		case fault == "slow" && time.Since(began) < 20*time.Second:
			w.WriteHeader(http.StatusServiceUnavailable)
		case fault == "post" && r.Method == http.MethodPost, fault == "later" && time.Since(began) > 8*time.Second:
			w.WriteHeader(http.StatusInternalServerError)
		case notFlaky == nil && n%5 == 0:
			w.WriteHeader(http.StatusBadGateway)
		case fault == "sluggish":
			time.Sleep(100 * time.Millisecond)
			next.ServeHTTP(w, r)
		case fault == "third" && n%3 == 0, fault == "few" && n%50 == 0:
			w.WriteHeader(http.StatusInternalServerError)
		default:
			next.ServeHTTP(w, r)
		}
	})
}
