package workloads

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/clusterd/clusterd/functional/harness/apps"
	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/webclient"
)

// overviewEvery is how often the web page is sampled. A drawing costs the cluster as much as a status.
const overviewEvery = 10 * time.Second

// overviewSampler compares the heading of the web page with the verdict of status. It needs no browser,
// because the server draws the page.
type overviewSampler struct {
	origin, token string
	last          time.Time
	answered      int
	comparison    apps.Comparison
}

func newOverviewSampler(c *cluster.Cluster) *overviewSampler {
	c.Helper()
	link, _ := webclient.ServePage(c)
	origin, code, _ := strings.Cut(link, "/#")
	s := &overviewSampler{origin: origin, token: code}
	res, err := s.request(c.Context(), http.MethodPost, "/session")
	if err != nil {
		c.Fatalf("log in to the web page: %v", err)
	}
	defer res.Body.Close()
	var session struct{ Token string }
	if err := json.NewDecoder(res.Body).Decode(&session); err != nil || session.Token == "" {
		c.Fatalf("log in to the web page: %s, %v", res.Status, err)
	}
	s.token = session.Token
	return s
}

func (s *overviewSampler) request(ctx context.Context, method, path string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, s.origin+path, nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+s.token)
	req.Header.Set("Accept", "text/event-stream")
	return http.DefaultClient.Do(req)
}

var overviewHeading = regexp.MustCompile(`<h1 class="state \w+">([^<]+)</h1>`)

// heading returns that of the overview's first drawing; empty if the page shows no verdict.
func (s *overviewSampler) heading(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, overviewEvery)
	defer cancel()
	res, err := s.request(ctx, http.MethodGet, "/")
	if err != nil {
		return ""
	}
	defer res.Body.Close()
	for lines := bufio.NewReader(res.Body); ; {
		line, err := lines.ReadString('\n')
		if err != nil {
			return ""
		}
		var view struct{ HTML string }
		if json.Unmarshal([]byte(strings.TrimPrefix(line, "data: ")), &view) != nil {
			continue
		}
		if found := overviewHeading.FindStringSubmatch(view.HTML); found != nil {
			return found[1]
		}
	}
}

// sample fails once the page and status have disagreed for too long on whether all is well.
func (s *overviewSampler) sample(ctx context.Context, status ListedStatus) error {
	if time.Since(s.last) < overviewEvery {
		return nil
	}
	s.last = time.Now()
	unlessWell := func(verdict string) error {
		if strings.EqualFold(verdict, "all is well") {
			return nil
		}
		return errors.New(verdict)
	}
	sample := apps.Sample{At: s.last, Client: unlessWell(status.Verdict)}
	sample.Cluster = sample.Client // a page without a verdict claims nothing
	if heading := s.heading(ctx); heading != "" {
		s.answered++
		sample.Cluster = unlessWell(heading)
	}
	_, err := s.comparison.Add(sample)
	return err
}
