package driftkv

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	grpccredentials "google.golang.org/grpc/credentials"
	"google.golang.org/protobuf/proto"
)

// authority is a CA whose own certificate also serves the nodes.
type authority struct {
	pem    string
	server grpc.ServerOption
}

func newAuthority(t *testing.T) authority {
	public, private, err := ed25519.GenerateKey(nil)
	must(t, err)
	template := &x509.Certificate{DNSNames: []string{nodeName}, NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	must(t, err)
	identity := tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	return authority{string(text), grpc.Creds(grpccredentials.NewServerTLSFromCert(&identity))}
}

func (a authority) folder(t *testing.T, token string) string {
	folder := t.TempDir()
	store(t, folder, "ca.crt", a.pem)
	store(t, folder, "token", token+"\n")
	return folder
}

func store(t *testing.T, folder, name, text string) {
	if err := os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600); err != nil {
		t.Error(err)
	}
}

func lastToken(f *fake) string {
	all := f.received()
	return all[len(all)-1].metadata["authorization"][0]
}

func TestTheFolderNamesTheAddressAndItsTokenIsFollowed(t *testing.T) {
	ca := newAuthority(t)
	f, folder := serve(t, inTurn(), ca.server), ca.folder(t, "old")
	host, port, _ := net.SplitHostPort(f.address)
	store(t, folder, "host", host)
	store(t, folder, "port", port+"\n")
	b := connect(t, "", WithCredentials(folder))
	must(t, b.Put(t.Context(), "k", nil))
	equal(t, "token", lastToken(f), "Bearer old")
	store(t, folder, "token", "")
	equal(t, "token while the file is empty", b.client.credentials.reload().token, "old")
	store(t, folder, "token", "new")
	eventually(t, "the new token is sent", func() bool {
		must(t, b.PutMany(t.Context(), map[string][]byte{"k": nil}))
		return lastToken(f) == "Bearer new"
	})
}

func TestARefusedTokenIsFinalUnlessTheFolderHasAnother(t *testing.T) {
	ca := newAuthority(t)
	folder := ca.folder(t, "old")
	f := serve(t, func(context.Context, proto.Message) any {
		store(t, folder, "token", "new")
		return refusal(ErrUnauthenticated)
	}, ca.server)
	matches(t, connect(t, f.address, WithCredentials(folder)).Put(t.Context(), "k", nil), ErrUnauthenticated)
	equal(t, "attempts", len(f.received()), 2)
	equal(t, "token", lastToken(f), "Bearer new")
}

func TestAForeignNodeGetsNothingUntilItsCAIsInTheFolder(t *testing.T) {
	ours, theirs := newAuthority(t), newAuthority(t)
	f, folder := serve(t, inTurn(), theirs.server), ours.folder(t, "token")
	b := connect(t, f.address, WithCredentials(folder))
	awaitAdvice(t, b, "ca.crt is of this cluster")
	equal(t, "requests", len(f.received()), 0)
	store(t, folder, "ca.crt", theirs.pem)
	must(t, b.Put(t.Context(), "k", nil))
}

func TestANodeWithoutTLSIsExplained(t *testing.T) {
	awaitAdvice(t, connect(t, serve(t, inTurn()).address, WithCredentials(newAuthority(t).folder(t, "token"))), "needs no credentials")
}

func awaitAdvice(t *testing.T, b *Bucket, advice string) {
	t.Helper()
	eventually(t, "the error says "+advice, func() bool {
		err := b.Put(t.Context(), "k", nil, WithTimeout(20*time.Millisecond))
		matches(t, err, ErrNoAnswer)
		return strings.Contains(err.Error(), advice)
	})
}

func TestAFolderThatCannotBeUsedIsRefusedWithoutShowingTheToken(t *testing.T) {
	_, err := Connect("", WithCredentials(t.TempDir()))
	matches(t, err, ErrInvalidArgument, fs.ErrNotExist)
	ca := newAuthority(t)
	for advice, folder := range map[string]string{
		"is empty":              "",
		"not one line":          ca.folder(t, "s3cret s3cret"),
		"has no certificate":    authority{}.folder(t, "s3cret"),
		"no address was given;": ca.folder(t, "s3cret"),
	} {
		_, err := Connect("", WithCredentials(folder))
		matches(t, err, ErrInvalidArgument)
		if !strings.Contains(err.Error(), advice) || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("got %q, want %q", err, advice)
		}
	}
}
