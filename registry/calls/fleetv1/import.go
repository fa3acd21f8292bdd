package fleetv1

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// pageWait is how long a fleetd may take for one page.
const pageWait = 30 * time.Second

// Fetch asks a fleetd for all units of its cluster, at a URL such as
// unix:///var/run/fleet.sock or http://10.0.0.1:49153.
func Fetch(ctx context.Context, endpoint string) ([]Unit, error) {
	at, err := url.Parse(endpoint)
	local := err == nil && at.Scheme == "unix"
	if err != nil || local && (at.Host != "" || at.Path == "") || !local && (at.Host == "" || at.Scheme != "http" && at.Scheme != "https") {
		return nil, api.BadRequest("%s is not an address of fleetd's API; write it as unix:///var/run/fleet.sock or http://10.0.0.1:49153", endpoint)
	}
	client, base := &http.Client{Timeout: pageWait}, strings.TrimSuffix(endpoint, "/")
	if local {
		base = "http://fleet"
		client.Transport = &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", at.Path)
		}}
	}
	units := []Unit{}
	for query := ""; ; {
		page, err := fetchPage(ctx, client, base+"/fleet/v1/units"+query)
		if err != nil {
			return nil, fmt.Errorf("read the units of %s: %w", endpoint, err)
		}
		units = append(units, page.Units...)
		if page.NextPageToken == "" {
			return units, nil
		}
		next := "?" + url.Values{"nextPageToken": {page.NextPageToken}}.Encode()
		if next == query {
			return nil, api.Conflict("read the units of %s: it sends the same page again and again; is it fleet's API?", endpoint)
		}
		query = next
	}
}

func fetchPage(ctx context.Context, client *http.Client, from string) (page UnitPage, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, from, nil)
	if err != nil {
		return page, api.BadRequest("%v", err)
	}
	res, err := client.Do(req)
	if err != nil {
		return page, api.NoAnswer("%v; does its fleetd run?", errors.Unwrap(err))
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return page, api.Conflict("it answered %s; is it fleet's API?", res.Status)
	}
	if err := json.NewDecoder(res.Body).Decode(&page); err != nil {
		return page, api.Conflict("its answer is not understood: %v", err)
	}
	return page, nil
}

// Saved is a file with the units of a fleet.
type Saved struct {
	Units  []Unit `json:"units"`
	Source string `json:"source,omitempty"` // the address of that fleet's API; empty: not known
}

// ReadUnits reads a [Saved], or what a fleetd answered to GET /fleet/v1/units: all its pages, one
// after the other.
func ReadUnits(r io.Reader) (Saved, error) {
	all := Saved{Units: []Unit{}}
	pages := json.NewDecoder(r)
	for begun := false; ; begun = true {
		var page Saved
		err := pages.Decode(&page)
		if errors.Is(err, io.EOF) && begun {
			return all, nil
		}
		if err == nil && page.Units == nil {
			err = errors.New(`there is no list "units"`)
		}
		if err != nil {
			return Saved{}, api.BadRequest("these are not units as fleet's API lists them (%v); have them written by clusterctl import --save", err)
		}
		all.Units = append(all.Units, page.Units...)
		all.Source = cmp.Or(all.Source, page.Source)
	}
}

// Import builds the request that adds a fleet's units to the cluster, each with its
// desired state from that fleet.
func Import(units []Unit, replace bool) (api.Apply, error) {
	request := api.Apply{Files: map[unit.Hash][]byte{}}
	var wrong []error
	for _, u := range units {
		one, _, err := Put(u, api.Unit{Name: unit.Name(u.Name)})
		if err != nil {
			wrong = append(wrong, fmt.Errorf("%s: %w", u.Name, err))
			continue
		}
		one.Changes[0].Replace = replace
		request.Changes = append(request.Changes, one.Changes...)
		request.AllowUnknown = one.AllowUnknown
		maps.Copy(request.Files, one.Files)
	}
	return request, errors.Join(wrong...)
}
