// Writes a key of a closed cluster with grpc-go, and reads it back.
//
// Usage: put-get FOLDER BUCKET KEY VALUE
// FOLDER is a user's mounted Secret, or users/NAME of `driftkv up` or `driftkv secure`.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"put-get/driftkv"
)

// folder holds the files of one user. It is also that user's call credentials.
type folder string

func (f folder) read(name string) (string, error) {
	text, err := os.ReadFile(filepath.Join(string(f), name))
	return strings.TrimSpace(string(text)), err
}

// GetRequestMetadata reads the token for each call, so that a rotation needs no restart.
func (f folder) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	token, err := f.read("token")
	return map[string]string{"authorization": "Bearer " + token}, err
}

// RequireTransportSecurity keeps gRPC from sending the token in clear text.
func (folder) RequireTransportSecurity() bool { return true }

func (f folder) connect() (*grpc.ClientConn, error) {
	host, hostErr := f.read("host")
	port, portErr := f.read("port")
	tls, caErr := credentials.NewClientTLSFromFile(filepath.Join(string(f), "ca.crt"), "")
	if err := errors.Join(hostErr, portErr, caErr); err != nil {
		return nil, err
	}
	address := net.JoinHostPort(host, port)
	return grpc.NewClient(address, grpc.WithTransportCredentials(tls), grpc.WithPerRPCCredentials(f))
}

func putAndGet(user folder, bucket string, key, value []byte) error {
	connection, err := user.connect()
	if err != nil {
		return err
	}
	defer connection.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()

	kv := driftkv.NewKvClient(connection)
	get := &driftkv.GetRequest{Bucket: bucket, Key: key}
	before, err := kv.Get(ctx, get)
	if err != nil {
		return err
	}
	// A put replaces the values that its context has seen.
	put := &driftkv.PutRequest{Bucket: bucket, Key: key, Value: value, Context: before.Context}
	if _, err := kv.Put(ctx, put); err != nil {
		return err
	}
	after, err := kv.Get(ctx, get)
	for _, sibling := range after.GetSiblings() {
		fmt.Printf("%s\n", sibling.Value)
	}
	return err
}

func main() {
	log.SetFlags(0)
	if len(os.Args) != 5 {
		log.Fatal("Usage: put-get FOLDER BUCKET KEY VALUE")
	}
	if err := putAndGet(folder(os.Args[1]), os.Args[2], []byte(os.Args[3]), []byte(os.Args[4])); err != nil {
		log.Fatal(err)
	}
}
