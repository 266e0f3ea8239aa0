//! Which kinds of SSH key can sign a vote. `ssh-keygen` is the oracle.

use agentcoord::approval::approver::{SIGNATURE_NAMESPACE, statement};
use agentcoord::approval::{Ballot, Decision};
use agentcoord::core::approval::Verdict;
use ring::digest::{SHA256, digest};
use ring::signature::{Ed25519KeyPair, KeyPair};
use ssh_key::{Algorithm, HashAlg, LineEnding, PublicKey, Signature, SshSig};

use crate::signatures::expect_refusal;
use crate::ssh_keys::SshKeys;
use crate::support::test_env::TestEnv;

/// For every key type, signatures are accepted exactly when `ssh-keygen` accepts them.
#[tokio::test]
async fn signature_verification_agrees_with_ssh_keygen() {
    let env = TestEnv::sqlite();
    let keys = SshKeys::new();
    let kinds: [(&str, &[&str]); 6] = [
        ("ed", &["-t", "ed25519"]),
        ("p256", &["-t", "ecdsa", "-b", "256"]),
        ("p384", &["-t", "ecdsa", "-b", "384"]),
        ("rsa1", &["-t", "rsa", "-b", "1024"]),
        ("rsa2", &["-t", "rsa", "-b", "2048"]),
        ("rsa4", &["-t", "rsa", "-b", "4096"]),
    ];
    for (name, kind) in kinds {
        keys.generate(name, kind);
    }
    keys.generate("out", &["-t", "ed25519"]);

    let lines = [
        ("ed,edith", "ed"),
        ("\"p256\" namespaces=\"git,agentcoord-*\"", "p256"),
        (
            "p*,!p256 valid-after=\"20200101Z\",valid-before=\"209901010000Z\"",
            "p384",
        ),
        ("rsa1 valid-after=\"20200101\",valid-before=\"209901010000\"", "rsa1"),
        ("rsa1 valid-before=\"202001010000\"", "ed"),
        ("rsa2 NAMESPACES=\"*,!agentcoord-approval\"", "rsa2"),
        ("rsa? valid-before=\"20300101000000Z\"", "rsa4"),
        ("out", "out"),
    ];
    let approvers = keys.approvers(&lines, &["out"]);
    let agent = env.session("agent").approvers(approvers.clone()).await.unwrap();

    let mut accepted = 0;
    for name in [
        "ed", "edith", "p256", "p384", "p999", "rsa1", "rsa2", "rsa4", "out", "nobody",
    ] {
        for key in ["ed", "p256", "p384", "rsa1", "rsa2", "rsa4", "out"] {
            let approval = agent.request_approval("deployment", "ship 2.0").await.unwrap();
            let request = approval.look().await.unwrap();
            let text = statement(agent.connection().namespace(), &request, Verdict::Approve);
            let signature = keys.sign(key, &text);

            let is_valid = keys.accepts(&approvers, name, &text, &signature);
            let cast = agent
                .connection()
                .vote(name, &request, Ballot::approve().signed(signature.clone()))
                .await;
            assert_eq!(cast.is_ok(), is_valid, "{name} with the key {key}: {cast:?}");

            let tampered = text.replace("verdict approve", "verdict reject");
            assert!(!keys.accepts(&approvers, name, &tampered, &signature));
            accepted += usize::from(is_valid);
        }
    }

    assert!(accepted >= 7, "{accepted}");
    agent.close().await.unwrap();
}

/// The refusal also suggests a key type to use instead.
#[tokio::test]
async fn unsupported_key_type_is_named_in_the_refusal() {
    let env = TestEnv::sqlite();
    let keys = SshKeys::new();
    keys.generate("p521", &["-t", "ecdsa", "-b", "521"]);
    let approvers = keys.approvers(&[("ada", "p521")], &[]);
    let agent = env.session("agent").approvers(approvers.clone()).await.unwrap();

    let approval = agent.request_approval("deployment", "ship 2.0").await.unwrap();
    let request = approval.look().await.unwrap();
    let text = statement(agent.connection().namespace(), &request, Verdict::Approve);
    let signature = keys.sign("p521", &text);
    assert!(keys.accepts(&approvers, "ada", &text, &signature));

    let cast = agent
        .connection()
        .vote("ada", &request, Ballot::approve().signed(signature))
        .await;
    let reason = expect_refusal(cast, "unreadable_signature");
    assert!(reason.contains("P-521") && reason.contains("Ed25519"), "{reason}");
    agent.close().await.unwrap();
}

/// The security key is simulated, so this also checks that `ssh-keygen` accepts its signatures.
#[tokio::test]
async fn security_key_signature_counts_only_if_touched() {
    let env = TestEnv::sqlite();
    let keys = SshKeys::new();

    let pair = Ed25519KeyPair::from_seed_unchecked(&[7; 32]).unwrap();
    let length_prefixed = |bytes: &[u8]| [&u32::try_from(bytes.len()).unwrap().to_be_bytes(), bytes].concat();
    let kind = b"sk-ssh-ed25519@openssh.com";
    let encoded = [
        length_prefixed(kind),
        length_prefixed(pair.public_key().as_ref()),
        length_prefixed(b"ssh:"),
    ]
    .concat();
    let public = PublicKey::from_bytes(&encoded).unwrap();
    std::fs::write(keys.key_path("sk").with_extension("pub"), public.to_openssh().unwrap()).unwrap();

    let approvers = keys.approvers(&[("ada", "sk")], &[]);
    let agent = env.session("agent").approvers(approvers.clone()).await.unwrap();
    let approval = agent.request_approval("deployment", "ship 2.0").await.unwrap();
    let request = approval.look().await.unwrap();
    let text = statement(agent.connection().namespace(), &request, Verdict::Approve);
    let signed = SshSig::signed_data(SIGNATURE_NAMESPACE, HashAlg::Sha512, text.as_bytes()).unwrap();

    let sign_with_flags = |flags: u8| {
        let trailer = [&[flags][..], &9_u32.to_be_bytes()].concat();
        let message = [
            digest(&SHA256, b"ssh:").as_ref(),
            &trailer,
            digest(&SHA256, &signed).as_ref(),
        ]
        .concat();
        let bytes = [pair.sign(&message).as_ref(), &trailer].concat();
        let signature = Signature::new(Algorithm::SkEd25519, bytes).unwrap();
        let ssh_signature = SshSig::new(
            public.key_data().clone(),
            SIGNATURE_NAMESPACE,
            HashAlg::Sha512,
            signature,
        );
        ssh_signature.unwrap().to_pem(LineEnding::LF).unwrap()
    };

    let untouched = agent
        .connection()
        .vote("ada", &request, Ballot::approve().signed(sign_with_flags(0)))
        .await;
    assert!(expect_refusal(untouched, "unreadable_signature").contains("touched"));

    assert!(keys.accepts(&approvers, "ada", &text, &sign_with_flags(1)));
    agent
        .connection()
        .vote("ada", &request, Ballot::approve().signed(sign_with_flags(1)))
        .await
        .unwrap();
    assert_eq!(approval.decision().await.unwrap(), Decision::Approved);

    agent.close().await.unwrap();
}
