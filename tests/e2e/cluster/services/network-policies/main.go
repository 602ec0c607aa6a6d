// Command network-policies enforces the NetworkPolicies of the cluster in KUBECONFIG, with the library that kind
// uses. It judges the packets that the firewall sends to the queue 100.
package main

import (
	"context"
	"log"
	"os"

	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/kube-network-policies/pkg/networkpolicy"
)

func main() {
	config, err := clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG"))
	if err != nil {
		log.Fatal(err)
	}
	client := kubernetes.NewForConfigOrDie(config)
	factory := informers.NewSharedInformerFactory(client, 0)
	core, policies := factory.Core().V1(), factory.Networking().V1().NetworkPolicies()
	// The library writes firewall rules for the pods of its own node, but not every kernel takes them. So it is
	// given a node that has no pods, and `cluster` writes one rule for all.
	settings := networkpolicy.Config{QueueID: 100, NodeName: "none"}
	controller, err := networkpolicy.NewController(client, policies, core.Namespaces(), core.Pods(), nil, nil, nil, nil, settings)
	if err != nil {
		log.Fatal(err)
	}
	factory.Start(nil)
	log.Fatal(controller.Run(context.Background()))
}
