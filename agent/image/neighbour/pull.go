package neighbour

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/parcel"
)

// answerMax is for a clusterd that hangs. It answers each request within a few seconds.
const answerMax = 30 * time.Second

// Pull is one pull, as clusterd knows it. Its Help is empty if clusterd doesn't answer.
type Pull struct {
	Help
	client http.Client
	open   io.Closer
}

// Begin announces a pull. The caller closes it.
func Begin(ctx context.Context, socket, name string) *Pull {
	p := &Pull{client: http.Client{Transport: &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", socket)
		},
		DisableKeepAlives: true, ResponseHeaderTimeout: answerMax,
	}}}
	if res, err := p.post(ctx, PullPath, Request{Image: name}); err == nil {
		p.open = res.Body
		_ = json.NewDecoder(res.Body).Decode(&p.Help) // without help, the pull goes on alone
	}
	return p
}

// Close tells clusterd that the pull has ended.
func (p *Pull) Close() {
	if p.open != nil {
		p.open.Close()
	}
}

func (p *Pull) post(ctx context.Context, path string, r Request) (*http.Response, error) {
	body, err := json.Marshal(r)
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://clusterd"+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	return p.client.Do(req)
}

// Fetch gets the image with ref's digest from one neighbour after the other, and writes what it is
// doing to progress. With others, it also asks those that may have it from earlier.
func (p *Pull) Fetch(ctx context.Context, to parcel.Receiver, ref image.Reference, others bool, progress io.Writer) error {
	if p.Pull == "" {
		return errors.New("clusterd does not answer")
	}
	var failed []string
	for said := ""; ; {
		res, err := p.post(ctx, ParcelPath, Request{Image: ref.String(), Pull: p.Pull, Others: others})
		if err != nil {
			return err
		}
		if from := res.Header.Get(FromHeader); res.StatusCode == http.StatusOK {
			fmt.Fprintf(progress, "%s: fetching from machine %s\n", ref.FamiliarName(), from)
			err = to.Receive(ctx, ref, res.Body)
			if res.Body.Close(); err == nil || ctx.Err() != nil || errors.Is(err, unix.ENOSPC) {
				return err
			}
			failed = append(failed, fmt.Sprintf("machine %s: %v", from, err))
			fmt.Fprintln(progress, failed[len(failed)-1])
			continue
		}
		text, _ := io.ReadAll(io.LimitReader(res.Body, 4<<10)) // the status says enough
		line := strings.TrimSpace(string(text))
		if res.Body.Close(); res.StatusCode != http.StatusAccepted {
			return errors.New(strings.Join(append(failed, line), "; "))
		}
		if line != said {
			said = line
			fmt.Fprintf(progress, "%s: %s\n", ref.FamiliarName(), line)
		}
		to.Watch(image.Status{Layer: ref.Digest, Phase: image.Waiting}) // a sign of life, for the unit's start timeout
	}
}
