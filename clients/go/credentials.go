// This file follows the folder with a user's token and CA, and shakes hands with secured nodes.
// The token is never shown. While the folder cannot be used, its last good content stays.

package driftkv

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	grpccredentials "google.golang.org/grpc/credentials"
)

const (
	// nodeName is the name that the CA of a cluster gives to its nodes, whatever their address is.
	nodeName  = "node.driftkv.internal"
	readEvery = time.Second
)

// credentials are those of one folder. A nil pointer stands for an unsecured cluster.
type credentials struct {
	folder string
	known  atomic.Pointer[secrets]
}

type secrets struct {
	token, ca string
	roots     *x509.CertPool
	readAt    time.Time
}

func openCredentials(folder string) (*credentials, error) {
	if folder == "" {
		return nil, invalid("the name of the folder with the credentials is empty")
	}
	// The program may change its working directory later.
	if absolute, err := filepath.Abs(folder); err == nil {
		folder = absolute
	}
	c := &credentials{folder: folder}
	first, err := c.read(&secrets{})
	if err != nil {
		failure := invalid("%v; credentials are a folder with ca.crt and token, such as a user's mounted Secret", err)
		failure.cause = err
		return nil, failure
	}
	c.known.Store(first)
	return c, nil
}

// address returns the host and port that the folder names, or nothing if it lacks one of them.
func (c *credentials) address() string {
	host, hostErr := c.text("host")
	port, portErr := c.text("port")
	if hostErr != nil || portErr != nil {
		return ""
	}
	return net.JoinHostPort(host, port)
}

// token returns the token, as the folder had it at most a second ago.
func (c *credentials) token() string {
	if c == nil {
		return ""
	}
	known := c.known.Load()
	if time.Since(known.readAt) < readEvery {
		return known.token
	}
	// One caller reads the files, while the others go on with what is known.
	kept := *known
	kept.readAt = time.Now()
	if c.known.CompareAndSwap(known, &kept) {
		return c.reload().token
	}
	return known.token
}

// hasReplaced reports whether the folder now has another token than this one.
func (c *credentials) hasReplaced(token string) bool {
	return c != nil && c.reload().token != token
}

func (c *credentials) reload() *secrets {
	known := c.known.Load()
	fresh, err := c.read(known)
	if err != nil {
		return known
	}
	c.known.Store(fresh)
	return fresh
}

func (c *credentials) read(known *secrets) (*secrets, error) {
	token, err := c.text("token")
	if err != nil {
		return nil, err
	}
	if token == "" || !isVisibleASCII(token) {
		return nil, fmt.Errorf("%s is not one line of visible ASCII characters", filepath.Join(c.folder, "token"))
	}
	ca, err := c.text("ca.crt")
	if err != nil {
		return nil, err
	}
	roots := known.roots
	if roots == nil || ca != known.ca {
		if roots = x509.NewCertPool(); !roots.AppendCertsFromPEM([]byte(ca)) {
			return nil, fmt.Errorf("%s has no certificate in the format PEM", filepath.Join(c.folder, "ca.crt"))
		}
	}
	return &secrets{token: token, ca: ca, roots: roots, readAt: time.Now()}, nil
}

func (c *credentials) text(name string) (string, error) {
	content, err := os.ReadFile(filepath.Join(c.folder, name))
	// Editors on Windows put a mark before the text.
	return strings.TrimSpace(strings.TrimPrefix(string(content), "\ufeff")), err
}

// followingTLS opens each connection with the CA of that moment.
type followingTLS struct {
	grpccredentials.TransportCredentials
	from *credentials
}

func (f followingTLS) Clone() grpccredentials.TransportCredentials { return f }

func (f followingTLS) ClientHandshake(ctx context.Context, _ string, raw net.Conn) (net.Conn, grpccredentials.AuthInfo, error) {
	config := &tls.Config{RootCAs: f.from.reload().roots, ServerName: nodeName, MinVersion: tls.VersionTLS13}
	conn, info, err := grpccredentials.NewTLS(config).ClientHandshake(ctx, nodeName, raw)
	if _, isClearText := errors.AsType[tls.RecordHeaderError](err); isClearText {
		err = errors.New("the node speaks no TLS, so its cluster is unsecured and needs no credentials")
	} else if _, isUntrusted := errors.AsType[*tls.CertificateVerificationError](err); isUntrusted {
		err = fmt.Errorf("%w; check the clock, and that ca.crt is of this cluster", err)
	}
	return conn, info, err
}
