package diskspace

import (
	"bytes"
	"context"
	"encoding/json"
	"net"
	"net/http"
	"time"
)

// Socket is where clusterd usually listens, and Path is what takes a Need there. Only root can use it.
const (
	Socket = "/run/clusterd/images.sock"
	Path   = "/room"
)

// answerMax is for a clusterd that hangs. To delete a large image can take a minute.
const answerMax = 2 * time.Minute

// Need asks for free room on the disk of Dir.
type Need struct {
	Dir string `json:"dir"`
	// Least must be free, or the space is of no use: if it is out of reach, nothing is given up.
	Least Amount `json:"least,omitzero"`
	// Wanted should be free. Unused images go for any part of it, rollback targets only for the whole.
	Wanted Amount `json:"wanted,omitzero"`

	Image string   `json:"image,omitempty"` // that needs the space, if it is one
	Sets  []string `json:"sets,omitempty"`  // of a deployer who pushes: only their rollback targets give way

	// ForPool says that the pool asks, so its spare room does not count.
	ForPool bool `json:"forPool,omitempty"`
	// SavesData says that snapshots are deleted for any lack, so rollback targets go for a part of Wanted, too.
	SavesData bool `json:"savesData,omitempty"`
	// DryRun only asks how much is kept.
	DryRun bool `json:"dryRun,omitempty"`
}

// Answer is what clusterd has found.
type Answer struct {
	Kept       Amount `json:"kept,omitzero"` // of a dry run: what could give way, without the pool's spare room
	OutOfReach bool   `json:"outOfReach,omitempty"`
	Problem    string `json:"problem,omitempty"` // why something that is kept has not given way
}

// Client asks clusterd for space. The zero value asks nobody.
type Client struct {
	Socket string
	// Image and Sets are those of its needs.
	Image string
	Sets  []string
}

// Take returns once the space is free, or nothing more gives way. The caller measures again, and
// decides itself whether to go on.
func (c Client) Take(ctx context.Context, need Need) (answer Answer) {
	if c.Socket == "" {
		return answer
	}
	need.Image = c.Image
	need.Sets = c.Sets
	body, _ := json.Marshal(need) // it has only strings and numbers
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://clusterd"+Path, bytes.NewReader(body))
	if err != nil {
		return Answer{Problem: err.Error()}
	}
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", c.Socket)
	}
	client := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}, Timeout: answerMax}
	response, err := client.Do(request)
	if err == nil {
		defer response.Body.Close()
		err = json.NewDecoder(response.Body).Decode(&answer)
	}
	if err != nil {
		return Answer{Problem: "clusterd does not answer"}
	}
	return answer
}

// Kept returns the space that could be taken on the disk of dir, without the pool's spare room.
func (c Client) Kept(ctx context.Context, dir string) Amount {
	return c.Take(ctx, Need{Dir: dir, DryRun: true}).Kept
}

// TakeLast takes the space for a writer's first few files, if the disk of dir is all but full.
func (c Client) TakeLast(ctx context.Context, dir string) {
	if disk, err := Measure(dir); err == nil && !disk.Free.Covers(disk.Last()) {
		c.Take(ctx, Need{Dir: dir, Wanted: disk.Last()})
	}
}
