package proxy

import (
	"fmt"
	"io"
	"net/http"
	"testing"
	"time"
)

// download begins an answer that is larger than all buffers.
func (r *rig) download(c *http.Client) io.Reader {
	r.shop(r.instance("video", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", fmt.Sprint(uploadBytes))
		io.CopyN(w, zeros{}, uploadBytes)
	}))
	res, err := c.Get("https://shop.test/video")
	r.check(err)
	r.Cleanup(func() { res.Body.Close() })
	return res.Body
}

func TestPausedDownloadGoesOn(t *testing.T) {
	r := newRig(t, func(p *Proxy) { p.limits.stall = 300 * time.Millisecond })
	for _, client := range []*http.Client{r.h1, r.h2} {
		body := r.download(client)
		r.until("the download is paused", func() bool { return r.p.paused.Load() == 1 })
		_, err := io.CopyN(io.Discard, body, uploadBytes)
		r.check(err)
		r.until("the pause is over", func() bool { return r.p.paused.Load() == 0 })
	}
}

func TestPausesBeyondTheLimitAreCutOff(t *testing.T) {
	r := newRig(t, func(p *Proxy) { p.limits.stall, p.limits.paused = time.Second, 0 })
	for protocol, client := range map[string]*http.Client{"HTTP/1.1": r.h1, "HTTP/2.0": r.h2} {
		body := r.download(client)
		r.untilLogged(protocol)
		if _, err := io.Copy(io.Discard, body); err == nil || r.p.paused.Load() != 0 {
			t.Errorf("%s: the download ends with %v, and %d are paused", protocol, err, r.p.paused.Load())
		}
	}
}
