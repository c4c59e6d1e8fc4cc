package devbroker

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// indexEntryBytes is the size of a kfake index entry, in the release that go.mod pins.
const indexEntryBytes = 15

// repair makes the logs match their indexes before the broker opens them. kfake writes a batch,
// then its index entry, and then responds. After a crash in between, all later entries would be off
// by one, confusing aborted and committed batches. The batch was never acknowledged, so repair
// drops it. Only the last segment of a partition can be affected.
func repair(dir string, log *slog.Logger) error {
	logs, err := filepath.Glob(filepath.Join(dir, "partitions", "*", "*.dat"))
	if err != nil {
		return err
	}
	last := map[string]string{}
	for _, path := range logs {
		partition := filepath.Dir(path)
		if other := last[partition]; other == "" || segmentBase(other) < segmentBase(path) {
			last[partition] = path
		}
	}
	for _, path := range last {
		if err := repairSegment(path, log); err != nil {
			return fmt.Errorf("repair %s: %w", path, err)
		}
	}
	return nil
}

// segmentBase is the offset that a segment file is named after.
func segmentBase(path string) int64 {
	n, err := strconv.ParseInt(strings.TrimSuffix(filepath.Base(path), ".dat"), 10, 64)
	if err != nil {
		return -1 // not a segment; sorts before any
	}
	return n
}

func repairSegment(path string, log *slog.Logger) error {
	batches, lastAt, err := countBatches(path)
	if err != nil {
		return err
	}
	index := strings.TrimSuffix(path, ".dat") + ".idx"
	size := int64(0)
	switch stat, err := os.Stat(index); {
	case err == nil:
		size = stat.Size()
	case !errors.Is(err, os.ErrNotExist):
		return err
	}
	entries := size / indexEntryBytes
	if size%indexEntryBytes != 0 {
		if err := os.Truncate(index, entries*indexEntryBytes); err != nil {
			return err
		}
	}
	switch batches - entries {
	case 1:
		log.Info("embedded kafka dropped an unacknowledged batch after a crash", "log", path)
		return os.Truncate(path, lastAt)
	case 0:
		return nil
	}
	if batches > entries {
		log.Warn("embedded kafka cannot repair a log with a truncated index", "log", path, "batches", batches, "entries", entries)
	}
	return nil // entries without a batch are dropped by the broker
}

// countBatches returns the number of complete batches in a segment, and the last one's position.
func countBatches(path string) (count, lastAt int64, err error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, 0, err
	}
	defer f.Close()
	stat, err := f.Stat()
	if err != nil {
		return 0, 0, err
	}
	in := bufio.NewReader(f)
	head := make([]byte, 12)
	for at := int64(0); ; {
		if _, err := io.ReadFull(in, head); err != nil {
			return count, lastAt, ended(err)
		}
		size := int64(int32(binary.BigEndian.Uint32(head[8:])))
		if size < 0 || at+int64(len(head))+size > stat.Size() {
			return count, lastAt, nil
		}
		if _, err := in.Discard(int(size)); err != nil {
			return count, lastAt, ended(err)
		}
		count, lastAt = count+1, at
		at += int64(len(head)) + size
	}
}

func ended(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil
	}
	return err
}
