package dns01

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"unicode"

	libcloudflare "github.com/libdns/cloudflare"
	"github.com/libdns/libdns"

	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/lib/textfile"
)

const (
	cloudflareZones = "https://api.cloudflare.com/client/v4/zones"
	answerBytesMax  = 1 << 20
)

// cloudflare is libdns's provider, with the search for a name's zone and errors that have their fix.
type cloudflare struct {
	api    *libcloudflare.Provider
	client *http.Client
	order  Order
	zones  map[string]string // by the name of a record
	// failure is that of the last request. The library drops the error of the search before a removal.
	failure error
}

func newCloudflare(transport http.RoundTripper, order Order) (provider, error) {
	token := strings.TrimSpace(string(textfile.Decode(order.Credentials)))
	isForeign := func(c rune) bool { return c <= ' ' || c > unicode.MaxASCII || c == '=' }
	if token == "" || strings.ContainsFunc(token, isForeign) {
		return nil, fmt.Errorf("the secret %s must have an API token of Cloudflare and nothing else; %s",
			order.Access.Secret.Name, order.setAgain())
	}
	c := &cloudflare{order: order, zones: map[string]string{}}
	c.client = &http.Client{Transport: transport, Timeout: CallMax}
	c.api = &libcloudflare.Provider{APIToken: token, HTTPClient: c}
	return c, nil
}

// Do makes the library's requests, too.
func (c *cloudflare) Do(request *http.Request) (*http.Response, error) {
	response, err := c.client.Do(request)
	switch {
	case err != nil:
		c.failure = fmt.Errorf("call Cloudflare: %w; all ingress machines must reach its API", err)
	case response.StatusCode >= http.StatusBadRequest:
		c.failure = c.refusalIn(response)
		response.Body.Close()
	default:
		c.failure = nil
		return response, nil
	}
	return nil, c.failure
}

func (c *cloudflare) refusalIn(response *http.Response) error {
	const malformedToken = 6003 // comes with status 400
	var body struct {
		Errors []struct {
			Code    int
			Message string
		}
	}
	_ = json.NewDecoder(io.LimitReader(response.Body, answerBytesMax)).Decode(&body) // the status may be all there is
	reason := response.Status
	isOfToken := response.StatusCode == http.StatusUnauthorized || response.StatusCode == http.StatusForbidden
	for _, e := range body.Errors {
		reason += fmt.Sprintf(", %.200s", redact(e.Message, c.order.Credentials))
		isOfToken = isOfToken || e.Code == malformedToken
	}
	if isOfToken {
		return fmt.Errorf("Cloudflare rejects the token in the secret %s (%s); it needs the permissions Zone:Read and DNS:Edit: %s",
			c.order.Access.Secret.Name, reason, c.order.setAgain())
	}
	return fmt.Errorf("Cloudflare answers %s", reason)
}

func (c *cloudflare) zoneOf(ctx context.Context, name string) (string, error) {
	if zone, known := c.zones[name]; known {
		return zone, nil
	}
	for _, domain := range parentsOf(name) {
		zone := strings.TrimSuffix(domain, ".")
		if strings.HasPrefix(zone, "_") || !strings.Contains(zone, ".") {
			continue
		}
		found, err := c.hasZone(ctx, zone)
		if err != nil {
			return "", err
		}
		if found {
			c.zones[name] = zone
			return zone, nil
		}
	}
	return "", noZone("Cloudflare's token", name)
}

func (c *cloudflare) hasZone(ctx context.Context, zone string) (bool, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, cloudflareZones+"?name="+url.QueryEscape(zone), nil)
	if err != nil {
		return false, err
	}
	request.Header.Set("Authorization", "Bearer "+c.api.APIToken)
	response, err := c.Do(request)
	if err != nil {
		return false, err
	}
	defer response.Body.Close()
	var body struct{ Result []struct{} }
	if err := json.NewDecoder(io.LimitReader(response.Body, answerBytesMax)).Decode(&body); err != nil {
		return false, fmt.Errorf("read Cloudflare's zones: %w", err)
	}
	return len(body.Result) > 0, nil
}

func (c *cloudflare) check(ctx context.Context, name string) error {
	_, err := c.zoneOf(ctx, name)
	return err
}

func (c *cloudflare) add(ctx context.Context, record ingress.TXTRecord) error {
	return c.update(ctx, record, c.api.AppendRecords)
}

func (c *cloudflare) remove(ctx context.Context, record ingress.TXTRecord) error {
	return c.update(ctx, record, c.api.DeleteRecords)
}

type zoneChange func(ctx context.Context, zone string, records []libdns.Record) ([]libdns.Record, error)

func (c *cloudflare) update(ctx context.Context, record ingress.TXTRecord, change zoneChange) error {
	zone, err := c.zoneOf(ctx, record.Name)
	if err != nil {
		return err
	}
	txt := libdns.TXT{Name: libdns.RelativeName(record.Name, zone), TTL: recordTTL, Text: record.Value}
	_, err = change(ctx, zone, []libdns.Record{txt})
	return cmp.Or(c.failure, err)
}
