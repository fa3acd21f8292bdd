package snapshot

import (
	"bufio"
	"compress/gzip"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/migrate"
)

// Cluster is what was saved.
type Cluster struct {
	Header
	Records []registry.Record // sorted by key, without their leases
}

// Header says which cluster was saved, and when.
type Header struct {
	ID        string            `json:"cluster"`
	Taken     time.Time         `json:"taken"`
	Revision  registry.Revision `json:"revision"`
	Version   string            `json:"version"`    // of the software that saved it
	AwayLimit time.Duration     `json:"away_limit"` // how long a machine could be away
}

// The first line of a file is magic and the number of its format.
const (
	magic  = "clusterd snapshot "
	format = 1
)

// recordMax bounds a key and a value: etcd's own limit is far below.
const recordMax = 8 << 20

// Write saves all records except secret ones. They must be sorted by key.
func Write(w io.Writer, h Header, records iter.Seq[registry.Record]) error {
	return WriteAll(w, h, func(yield func(registry.Record) bool) {
		for rec := range records {
			if !isSecret(rec.Key) && !yield(rec) {
				return
			}
		}
	})
}

// WriteAll saves records, which are to be sorted by key.
func WriteAll(w io.Writer, h Header, records iter.Seq[registry.Record]) error {
	if _, err := fmt.Fprintf(w, "%s%d\n", magic, format); err != nil {
		return fmt.Errorf("save cluster: %w", err)
	}
	packed, _ := gzip.NewWriterLevel(w, gzip.BestSpeed) // the level is valid
	out := bufio.NewWriterSize(packed, 64<<10)
	text, err := json.Marshal(h)
	if err != nil {
		return fmt.Errorf("save cluster: %w", err)
	}
	_, _ = out.Write(append(text, '\n')) // Flush reports any error
	var line []byte
	n := 0
	for rec := range records {
		n++
		line = appendText(line[:0], rec.Key)
		line = binary.AppendUvarint(binary.AppendUvarint(line, uint64(rec.Created)), uint64(rec.Modified))
		if _, err := out.Write(appendText(line, string(rec.Value))); err != nil {
			return fmt.Errorf("save cluster: %w", err)
		}
	}
	_, _ = out.Write(binary.AppendUvarint(appendText(line[:0], ""), uint64(n)))
	if err := errors.Join(out.Flush(), packed.Close()); err != nil {
		return fmt.Errorf("save cluster: %w", err)
	}
	return nil
}

// isSecret says whether a record lets somebody in, or holds a secret's value or a key, even if sealed.
func isSecret(key string) bool {
	name, ofSecret := strings.CutPrefix(key, registry.SecretsPrefix)
	return key == registry.BackupScheduleKey || strings.HasPrefix(key, registry.TokensPrefix) || strings.HasPrefix(key, registry.CertificatesPrefix) ||
		strings.HasPrefix(key, registry.ReceiversPrefix) || ofSecret && strings.Contains(name, "/")
}

func appendText(to []byte, text string) []byte {
	return append(binary.AppendUvarint(to, uint64(len(text))), text...)
}

// Read reads what Write wrote, and returns the records in their present form. The error says what is
// wrong with any other file.
func Read(r io.Reader) (Cluster, error) {
	in := bufio.NewReader(r)
	first, _ := in.Peek(len(magic) + 10)
	rest, is := strings.CutPrefix(string(first), magic)
	number, _, ended := strings.Cut(rest, "\n")
	is = is && ended
	if n, err := strconv.Atoi(number); !is || err != nil || n < 1 {
		return Cluster{}, errors.New("it is not a saved cluster; clusterctl snapshot FILE makes one")
	} else if n > format {
		return Cluster{}, fmt.Errorf("a newer clusterd saved it, in format %d, and this one knows up to %d; use a newer clusterctl", n, format)
	}
	_, _ = in.Discard(len(magic) + len(number) + 1) // it was seen
	packed, err := gzip.NewReader(in)
	if err != nil {
		return Cluster{}, Damaged(err)
	}
	body := reader{Reader: bufio.NewReaderSize(packed, 64<<10)}
	c, err := body.cluster()
	if err != nil {
		return Cluster{}, Damaged(err)
	}
	if _, err := body.ReadByte(); !errors.Is(err, io.EOF) { // the checksum comes last
		return Cluster{}, Damaged(err)
	}
	c.Records = migrate.Records(c.Records)
	return c, nil
}

// Damaged describes an error in reading a file, and says what to do.
func Damaged(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return errors.New("its end is missing; copy or save it again")
	}
	return fmt.Errorf("it is damaged (%w); copy or save it again", err)
}

type reader struct{ *bufio.Reader }

func (r reader) cluster() (Cluster, error) {
	var c Cluster
	line, err := r.ReadBytes('\n')
	if err != nil {
		return c, err
	}
	if err := json.Unmarshal(line, &c.Header); err != nil {
		return c, err
	}
	for {
		key, err := r.text()
		if err != nil {
			return c, err
		}
		if len(key) == 0 {
			break
		}
		rec := registry.Record{Key: string(key)}
		created, err := binary.ReadUvarint(r)
		if err != nil {
			return c, err
		}
		modified, err := binary.ReadUvarint(r)
		if err != nil {
			return c, err
		}
		rec.Created, rec.Modified = registry.Revision(created), registry.Revision(modified)
		if rec.Value, err = r.text(); err != nil {
			return c, err
		}
		c.Records = append(c.Records, rec)
	}
	n, err := binary.ReadUvarint(r)
	if err == nil && n != uint64(len(c.Records)) {
		err = fmt.Errorf("%d records of %d", len(c.Records), n)
	}
	return c, err
}

func (r reader) text() ([]byte, error) {
	n, err := binary.ReadUvarint(r)
	if err != nil {
		return nil, err
	}
	if n > recordMax {
		return nil, fmt.Errorf("a text of %d bytes", n)
	}
	text := make([]byte, n)
	_, err = io.ReadFull(r, text)
	return text, err
}
