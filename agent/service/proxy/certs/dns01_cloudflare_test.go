package certs

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/ingress"
)

const goodToken = "the-right-token"

// cloudflareMock stands in for Cloudflare's API, with the one zone example.test, which the rig's name
// server serves. It follows what libdns sends and expects; nothing here has met the real API.
type cloudflareMock struct {
	*dnsRig
	mu      sync.Mutex
	records map[string]cloudflareRecord
	lastID  int
}

type cloudflareRecord struct {
	ID      string `json:"id"`
	Type    string `json:"type,omitempty"`
	Name    string `json:"name"`
	Content string `json:"content,omitempty"`
	TTL     int    `json:"ttl,omitempty"`
}

func (d *dnsRig) useCloudflare() {
	d.dns01.Provider = ingress.Cloudflare
	d.config.Transport = &cloudflareMock{dnsRig: d, records: map[string]cloudflareRecord{}}
}

// RoundTrip answers without a connection.
func (m *cloudflareMock) RoundTrip(r *http.Request) (*http.Response, error) {
	const records = "api.cloudflare.com/client/v4/zones/z1/dns_records"
	mux := http.NewServeMux()
	mux.HandleFunc("GET api.cloudflare.com/client/v4/zones", m.listZones)
	mux.HandleFunc("GET "+records, m.listRecords)
	mux.HandleFunc("POST "+records, m.create)
	mux.HandleFunc("DELETE "+records+"/{id}", m.remove)
	m.mu.Lock()
	defer m.mu.Unlock()
	w := httptest.NewRecorder()
	if token := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "); token != goodToken {
		refuse(w, http.StatusForbidden, "Invalid access token "+token)
	} else {
		mux.ServeHTTP(w, r)
	}
	return w.Result(), nil
}

func refuse(w http.ResponseWriter, status int, message string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, `{"success":false,"errors":[{"code":9109,"message":%q}]}`, message)
}

func answer[T cloudflareRecord | []cloudflareRecord](w http.ResponseWriter, result T) {
	text, _ := json.Marshal(result) // it has no type that fails
	fmt.Fprintf(w, `{"success":true,"errors":[],"result":%s}`, text)
}

func (m *cloudflareMock) listZones(w http.ResponseWriter, r *http.Request) {
	zones := []cloudflareRecord{}
	if r.FormValue("name") == "example.test" {
		zones = append(zones, cloudflareRecord{ID: "z1", Name: "example.test"})
	}
	answer(w, zones)
}

func (m *cloudflareMock) listRecords(w http.ResponseWriter, r *http.Request) {
	found := []cloudflareRecord{}
	for _, record := range m.records {
		if record.Name == r.FormValue("name") && strings.Contains(record.Content, r.FormValue("content.contains")) {
			found = append(found, record)
		}
	}
	answer(w, found)
}

func (m *cloudflareMock) create(w http.ResponseWriter, r *http.Request) {
	var record cloudflareRecord
	if err := json.NewDecoder(r.Body).Decode(&record); err != nil || record.Type != "TXT" || record.TTL < 60 {
		refuse(w, http.StatusBadRequest, "DNS Validation Error")
		return
	}
	m.lastID++
	record.ID = fmt.Sprint(m.lastID)
	record.Name = strings.TrimSuffix(record.Name, ".example.test") + ".example.test"
	m.records[record.ID] = record
	m.publish(w, record, true)
}

func (m *cloudflareMock) remove(w http.ResponseWriter, r *http.Request) {
	record := m.records[r.PathValue("id")]
	delete(m.records, record.ID)
	m.publish(w, record, false)
}

func (m *cloudflareMock) publish(w http.ResponseWriter, record cloudflareRecord, add bool) {
	if err := m.names.Update("example.test", record.Name, strings.Trim(record.Content, `"`), add); err != nil {
		refuse(w, http.StatusInternalServerError, err.Error())
		return
	}
	answer(w, record)
}

func TestDNS01_CloudflareMock(t *testing.T) {
	d := newRig(t).withDNS(time.Hour)
	d.useCloudflare()
	d.setSecret("CF_API_TOKEN=" + goodToken)
	d.route("example.test")
	p := d.proxy()
	d.problem(p, "example.test", "must have an API token of Cloudflare and nothing else")
	d.setSecret("a-wrong-token")
	d.route("example.test")
	d.problem(p, "example.test", "Cloudflare rejects the token in the secret dns", "Invalid access token [secret]")
	d.setSecret(goodToken + "\r\n")
	d.route("example.test", "*.example.test", "www.ports.test")
	d.agreed("example.test", "Pebble", p)
	d.agreed("www.example.test", "Pebble", p)
	d.problem(p, "www.ports.test", "Cloudflare's token has no zone for _acme-challenge.www.ports.test")
	d.wantCleaned("_acme-challenge.example.test", 2)
	d.wantOrders(2)
}
