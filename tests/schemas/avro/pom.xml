<?xml version="1.0" encoding="UTF-8"?>
<!-- Apache's Avro library, which test_compatibility.py copies from Maven Central. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>laminarmq</groupId>
  <artifactId>avro-verdicts</artifactId>
  <version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.avro</groupId><artifactId>avro</artifactId><version>1.12.2</version></dependency>
  </dependencies>
</project>
