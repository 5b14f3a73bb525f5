import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.LongDeserializer;
import org.apache.kafka.common.serialization.LongSerializer;

/**
 * Produces numbered records to Kafka and consumes them, while the servers behind it are killed and rolled, as
 * `script.rs` describes. Every record that Kafka acknowledged must be consumed exactly once. Topics are created all the
 * time: each is a write of Kafka's controller to ZooKeeper.
 */
public class KafkaLoad {
    static final String TOPIC = "load";
    static final int PARTITIONS = 6;
    static final short REPLICAS = 3;

    final String brokers;
    final AtomicBoolean over = new AtomicBoolean();
    /** The producer is closed, so no more records are acknowledged. */
    final AtomicBoolean flushed = new AtomicBoolean();
    final AtomicLong sent = new AtomicLong();
    // A long run has millions of records, which do not fit into the heap as sets of Long.
    final BitSet acknowledged = new BitSet();
    final BitSet consumed = new BitSet();
    final List<Throwable> failures = new ArrayList<>();

    KafkaLoad(String brokers) {
        this.brokers = brokers;
    }

    /** Returns whether the number is new in the set. */
    synchronized boolean add(BitSet set, long number) {
        boolean isNew = !set.get(Math.toIntExact(number));
        set.set((int) number);
        return isNew;
    }

    /** How many records are acknowledged and not consumed. */
    synchronized int missing() {
        var missing = (BitSet) acknowledged.clone();
        missing.andNot(consumed);
        return missing.cardinality();
    }

    void produce() {
        Map<String, Object> settings = Map.of("bootstrap.servers", brokers, "acks", "all", "linger.ms", 5,
            "delivery.timeout.ms", 120_000);
        try (var producer = new KafkaProducer<>(settings, new LongSerializer(), new LongSerializer())) {
            while (!over.get()) {
                long number = sent.getAndIncrement();
                producer.send(new ProducerRecord<>(TOPIC, number, number), (place, error) -> {
                    if (error == null) {
                        add(acknowledged, number);
                    } else {
                        failed(error);
                    }
                });
                if (number % 100 == 0) {
                    Thread.sleep(10);
                }
            }
        } catch (Exception e) {
            failed(e);
        } finally {
            flushed.set(true);
        }
    }

    void consume() {
        Map<String, Object> settings = Map.of("bootstrap.servers", brokers, "group.id", "load", "auto.offset.reset",
            "earliest");
        try (var consumer = new KafkaConsumer<>(settings, new LongDeserializer(), new LongDeserializer())) {
            consumer.subscribe(List.of(TOPIC));
            long patience = Long.MAX_VALUE;
            while (System.nanoTime() < patience && !(flushed.get() && missing() == 0)) {
                for (var record : consumer.poll(Duration.ofMillis(200))) {
                    if (!add(consumed, record.value())) {
                        failed(new IllegalStateException("record " + record.value() + " came twice"));
                    }
                }
                if (flushed.get() && patience == Long.MAX_VALUE) {
                    patience = System.nanoTime() + TimeUnit.MINUTES.toNanos(2);
                }
            }
        } catch (Exception e) {
            failed(e);
        }
    }

    void failed(Throwable error) {
        synchronized (failures) {
            failures.add(error);
        }
        error.printStackTrace();
    }

    /** Asks the test for something that happens to the servers, and waits until it has. */
    static void ask(BufferedReader answers, String what) throws Exception {
        System.out.println(what);
        if (answers.readLine() == null) {
            throw new IllegalStateException("nobody answers " + what);
        }
    }

    static void createTopic(Admin admin, String name) throws Exception {
        admin.createTopics(List.of(new NewTopic(name, PARTITIONS, REPLICAS))).all().get(2, TimeUnit.MINUTES);
    }

    public static void main(String[] arguments) throws Exception {
        var load = new KafkaLoad(arguments[0]);
        int rounds = Integer.parseInt(arguments[1]);
        var answers = new BufferedReader(new InputStreamReader(System.in));
        try (var admin = Admin.create(Map.of("bootstrap.servers", (Object) load.brokers))) {
            createTopic(admin, TOPIC);
            var threads = List.of(new Thread(load::produce), new Thread(load::consume));
            threads.forEach(Thread::start);
            for (int round = 0; round < rounds; round++) {
                ask(answers, "kill");
                createTopic(admin, "after-kill-" + round);
                ask(answers, "start");
                ask(answers, "roll");
                createTopic(admin, "after-roll-" + round);
            }
            load.over.set(true);
            for (Thread thread : threads) {
                thread.join();
            }
            int topics = admin.listTopics().names().get().size();
            if (topics != 2 * rounds + 1) {
                load.failed(new IllegalStateException(topics + " topics are left"));
            }
        }
        int lost = load.missing();
        System.out.println(load.acknowledged.cardinality() + " records acknowledged, " + load.consumed.cardinality()
            + " consumed, " + lost + " lost, " + load.failures.size() + " failures");
        boolean good = lost == 0 && load.failures.isEmpty() && !load.acknowledged.isEmpty();
        System.out.println(good ? "ok" : "failed");
        System.exit(good ? 0 : 1);
    }
}
